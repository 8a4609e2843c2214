"""A disk for each program: it survives a crash, is part of the state, and changes no real file."""
