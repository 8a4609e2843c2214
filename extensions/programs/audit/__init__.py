"""Audit a search of asyncio programs: give fresh programs the same inputs, and compare states."""
