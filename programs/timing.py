"""The names under which the model knows the timers of a program's event loop."""

CLOCK = "<clock>"
PATIENT_CLOCK = "<patient clock>"  # waits until no message is in flight anywhere
PAUSED = "<paused loop>"  # resumes a loop that stopped for an overlap; that takes no time
SPINNING = "<spinning loop>"  # resumes a loop that never becomes idle; that may take a tick
RESUMING = (PAUSED, SPINNING)
JOB = "<job "  # begins the name of each timer that runs an executor's job; that takes no time

# A delay counts as one more deviation for each of these seconds that it exceeds.
LONG_DELAYS = (10, 100)
