"""The current time of one node, and how far it can be trusted.

A message may arrive at any moment, but the clock does not move for it. So each such input begins an
*era*, and a timer continues the era in which it was set. Within an era, differences between times
are exact. Between two eras, more time may really have passed. Eras serve only to warn of that.
"""

from __future__ import annotations

import math

SECOND = 1_000_000_000  # times are whole nanoseconds
MICROSECOND = 1_000
EPOCH = 1_704_110_400 * SECOND  # noon on 1 January 2024, UTC
UPTIME = 100_000_000 * SECOND  # what the monotonic clock shows then
YEAR = 366 * 24 * 3600 * SECOND
# Every reading lies between half its clock's origin and this, so a comparison with a number outside
# them reveals nothing.
LATEST = EPOCH * 1_000


class Timeline:
    """What a node's timers, bounds and readings share. `now` never decreases."""

    now = EPOCH
    step = 0  # changes between any two steps
    horizon = math.inf  # a timer that is further away never fires
    era = eras = 0  # the current one, and how many have begun
    delays = 0  # restarts and jobs, which take any time but begin no era
    # Whether only the start and timers have led to this step, so that `now` is the real time.
    is_on_time = True
