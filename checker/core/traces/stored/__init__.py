"""Traces as files: their formats, their names, and the corrections since earlier releases."""
