"""Types and constants for the simulated time that nodes read with `time.time()` and the like.

They are kept apart from `clock.py`, so that only a model that uses a clock has to import that file.
"""

# (now, the time of the node's last restart or -1), in microseconds since the start.
Moment = tuple[int, int]
START: Moment = 0, -1
# With a clock seed up to this number, every node has been up for at least 1,000 s at the start.
CLOCK_SEEDS = 999_999
# The values of the setting NODE_CLOCKS, which say what kind of code reads the nodes' clocks.
NOBODY, HANDLERS, PROPERTIES, LIVENESS = range(4)
# The name of an extra argument of properties. It holds the nodes' current times, so that memoized
# results are keyed by time too.
TIMES = "<times>"
ASSUMED = (
    "time.time() agrees on all nodes and never jumps; time.monotonic() has its own origin on each"
    " node, and starts again at a restart"
)
