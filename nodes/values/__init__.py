"""When two immutable values are the same state, and in which orders their sets are iterated."""
