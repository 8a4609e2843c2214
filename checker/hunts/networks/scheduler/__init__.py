"""Choose each step of a run, and decide when the run is over. Every enabled step has a chance.

`driver.py` states that rule. It decides when a move or fault comes, and of which kind;
`proposals.py` and `interference.py` decide where. The rest depends on the model's `latency`:

                                without one            with one
    pauses between the moves    untimed_driver.py      timed_driver.py
    the network's own steps     rounds.py              event_loop.py, agenda.py, schedules.py
    time between two steps                             timeline.py
    the rule that ends a run    untimed_ending.py      timed_ending.py

All choices come from the seed's one generator. So one more draw changes the run of every seed.
"""
