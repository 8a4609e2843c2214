"""The memo tables, kept both as Python objects and as arrays for the kernels."""
