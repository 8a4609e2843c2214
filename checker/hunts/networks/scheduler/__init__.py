"""Choose each step of a random run, and decide when the run is over.

This is a randomized scheduler with fault injection. Unlike a uniform random walk, it is biased by a
swarm configuration (`swarm.py`) and towards busy nodes. Every enabled step has a chance, as
`driver.py` explains. That file decides when a move or fault comes, and of which kind.
`proposals.py` and `interference.py` decide where it strikes. The other files depend on whether the
model has a `latency`:

                                without latency        with latency
    pauses between the moves    untimed_driver.py      timed_driver.py
    the network's own steps     rounds.py              event_loop.py, agenda.py, schedules.py
    time between two steps                             timeline.py
    the rule that ends a run    untimed_ending.py      timed_ending.py

All choices come from one random generator. So adding a draw changes the run of every seed.

A *break* is a move that takes a peer or a link away. A *walk* is any number of enabled protocol
steps, in any order and after any delays. The network is at *rest* if nothing is pending, and only
background or deferred timers run.
"""
