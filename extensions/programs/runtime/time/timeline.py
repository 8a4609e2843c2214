"""The simulated time of one program, and how far it can be trusted.

A real message may arrive at any moment, but the simulated clock does not move for it. So each such
input begins a new *era*, while a timer continues the era in which it was set. Within an era,
differences between times are exact. Between two eras, more time may really have passed. Eras serve
only to warn of code that could notice this.
"""

from __future__ import annotations

import math

SECOND = 1_000_000_000  # times are whole nanoseconds
MICROSECOND = 1_000
EPOCH = 1_704_110_400 * SECOND  # noon on 1 January 2024, UTC
UPTIME = 100_000_000 * SECOND  # what the monotonic clock shows at EPOCH
YEAR = 366 * 24 * 3600 * SECOND
# Every clock reading lies between half of its clock's initial value and `LATEST`. So comparing a
# reading with a number outside that range reveals nothing about the time.
LATEST = EPOCH * 1_000


class Timeline:
    """The current time of one node, which all parts of its clock share. `now` never decreases."""

    now = EPOCH
    step = 0  # changes between any two steps
    horizon = math.inf  # a timer that is further away never fires
    era = eras = 0  # the current era, and how many eras have begun
    # Counts restarts and executor jobs; their real duration is unknown, but they keep the era.
    delays = 0
    # Whether only the start and timers have led to this step, so that `now` is the real time.
    is_on_time = True
