"""A program's own randomness and identifiers, however it has reached the functions."""
