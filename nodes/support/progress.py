"""Count the steps of checked asyncio programs, for the watchdog that detects endless steps.

While the count rises, the watchdog need not sample the stack. A sample holds references to frames,
which may delay the finalizer of an object that the program has dropped.
"""

from __future__ import annotations


class Progress:
    steps = 0  # how many steps programs have begun in this process


PROGRESS = Progress()
