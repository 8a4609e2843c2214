"""Count the steps of checked asyncio programs, so that a watchdog can detect a stuck step.

The watchdog samples the stack only if the count stops rising. Sampling keeps frames alive, which
may delay the program's finalizers.
"""

from __future__ import annotations


class Progress:
    steps = 0  # how many steps programs have begun in this process


PROGRESS = Progress()
