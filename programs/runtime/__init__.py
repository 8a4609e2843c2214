"""A program's virtual world: its event loop, sockets, clock and environment."""
