"""Count the steps of checked asyncio programs, for the watchdog that detects endless steps.

While the count rises, no step is stuck, so the watchdog does not sample the stack. Sampling is best
avoided: it keeps frames alive, which may delay the program's finalizers.
"""

from __future__ import annotations


class Progress:
    steps = 0  # how many steps programs have begun in this process


PROGRESS = Progress()
