"""How a mutable object is frozen into a value, its *form*, and restored from it."""
