"""Unmodified asyncio programs as nodes. Imported only when `roamcheck.Program` is first used."""
