"""When two Python values are the same state, and how a mutable one is frozen and restored."""
