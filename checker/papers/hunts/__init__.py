"""Test the papers' publish/subscribe protocols, or a user's variant, with many random runs.

The exhaustive checker first compiles every step that could ever happen, and 32 brokers have
thousands. A hunt avoids that: it draws a network (`drawing.py`) and updates its state in place
(`network.py`). Only a failing run is shrunk and compiled into a small model, where a replay
confirms the failure.

Most seeds make a usual run. To find overflows, some make a special one:

* A *long* run has hundreds of moves, mostly of a few kinds (its *habit*), so that queues and
  counters grow. A *calm* run is a long run without races.
* A *wide* run uses many filters.
* A *split* run keeps cutting the tree, lets a subscriber roam between the parts, and merges them
  again.
* A *burst* repeats one kind of move until it passes a size limit in the user's code.
* A *long burst* repeats one kind of move up to about a thousand times.

A *finding* is a shrunk failure: a small scenario, a replayed trace and a cause. A failure is
*inherited* if the base has it too. A run's *schedule* records its steps, and the message that each
took. A *pair* is one run of the variant and one of the base, with the same moves.
"""
