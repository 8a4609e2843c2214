"""Constants about time that the simulated event loop and the searches share.

To the checker, a program is a node with a few named timers. CLOCK or PATIENT_CLOCK stands for all
of its asyncio timers. The other names resume a stopped event loop, or run an executor job.
"""

CLOCK = "<clock>"
PATIENT_CLOCK = "<patient clock>"  # like CLOCK, but fires only when no message is in flight
# Resumes a busy loop that was paused to let another input arrive. Resuming takes no time.
PAUSED = "<paused loop>"
SPINNING = "<spinning loop>"  # resumes a loop that never becomes idle; that may take a tick
RESUMING = (PAUSED, SPINNING)
JOB = "<job "  # begins the name of each timer that runs an executor's job; that takes no time

# `--deviations K` allows K delays or faults. A delay longer than 10 s counts as two, and one longer
# than 100 s as three.
LONG_DELAYS = (10, 100)
