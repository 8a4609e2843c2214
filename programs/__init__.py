"""Unmodified asyncio programs as nodes. Imported only when `roamcheck.Program` is first used.

`runtime/` runs a program on virtual sockets and a virtual clock. `checking/` and `wording/` supply
what the checker's core needs in order to audit, diagnose and describe one. The core reaches them
only through `plugin.py`.
"""
