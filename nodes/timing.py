"""What the compiler and a node with a clock of its own, a `Program`, must agree on."""

# The names of a program's timers.
CLOCK = "<clock>"
PATIENT_CLOCK = "<patient clock>"  # waits until no message is in flight anywhere
PAUSED = "<paused loop>"  # resumes a loop that stopped for an overlap; that takes no time
SPINNING = "<spinning loop>"  # resumes a loop that never becomes idle; that may take a tick
RESUMING = (PAUSED, SPINNING)
JOB = "<job "  # begins the name of each timer that runs an executor's job; that takes no time

# In timed mode, each tick is this event. A node's handler for it gets its length in microseconds.
ELAPSE = "_elapse"
