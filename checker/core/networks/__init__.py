"""A user's `Network` as a `System`, which is compiled again as searches learn about it."""
