"""Deprecated features of earlier releases, kept as thin layers over current code."""
