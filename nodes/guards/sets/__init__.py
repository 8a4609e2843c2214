"""Find the code that may depend on the order of a set, by reading its source."""
