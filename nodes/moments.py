"""What the compiler knows of `clock.py`, which only a model that names a clock imports."""

Moment = tuple[int, int]  # in microseconds since the start: now, and the node's last restart or -1
START: Moment = 0, -1
CLOCK_SEEDS = 999_999  # up to this seed, each node has been up for at least 1,000 s at the start
NOBODY, HANDLERS, PROPERTIES, LIVENESS = range(4)  # the levels of NODE_CLOCKS: who reads them
TIMES = "<times>"  # among a property's arguments, so that its memos are keyed by them
ASSUMED = (
    "time.time() agrees on all nodes and never jumps; time.monotonic() has its own origin on each"
    " node, and starts again at a restart"
)
