"""Explain to the user why a search of asyncio programs does not end."""
