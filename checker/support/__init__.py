"""Helpers that all parts of the checker need: options, text, interrupts, memory and files."""
