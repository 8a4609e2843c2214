"""Which code and data a handler or property can reach, found without running it."""
