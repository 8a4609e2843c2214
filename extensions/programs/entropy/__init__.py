"""Serve a checked program its random numbers, UUIDs and clocks. See `nodes/entropy/`."""
