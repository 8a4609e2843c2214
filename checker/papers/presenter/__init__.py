"""Describe results in the papers' notation."""
