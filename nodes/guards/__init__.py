"""Refuse handlers that depend on, or change, anything but their node and input."""
