"""Hunt a user's `Network`: one random run for each seed, on a drawn or a given graph.

A run depends only on the hunt's settings and its seed, so any process can take any seed. Begin with
`GraphHunter.one_run`. It takes the *fast path*, which builds each step when a run first needs it,
and does not compile the model. Imports go down this list:

    search.py          counts the runs, and makes the result
    graph_hunter.py    turns a seed into a run, and a failing run into a finding (`findings.py`)
    slow_path.py       compiles a graph instead, for programs and for a few small graphs
    system.py          loads and validates a hunt
    counterexamples/   shrinks a failure, and replays it with `fire`
    coverage/          says what the runs have done, and warns
    scheduler/         chooses each step, and ends the run
    execution/         takes a step
    monitors/          judge the properties
    settings.py, runs.py, pauses.py, long_runs.py    the values that all of them share

A new fault of the compiler needs:

* a name in `runs.MOVES`, and its actions and budget in `execution/actions.py`;
* a weight in `scheduler/plans.py`, and a place to happen in `scheduler/proposals.py`;
* its recovery, if it has one, in `RunningNetwork.due_moves`;
* its label in `counterexamples/translation.py`, and its keyword in `coverage/exercise.py`;
* a probe in `tests/support/probes.py`, without which a test fails.

With a `latency`, all times are whole microseconds since the start of the run.
"""
