"""The fast engines, which must match the counts and verdicts of `search/reference.py`.

* `memoized`: the same search in pure Python, with interned values and memoized steps.
* `compiled`: native kernels, hash compaction, checkpoints, and the reduction of scenarios.

`auto` starts with the memoized engine and switches to the compiled one for large models. `dispatch`
selects an engine by name.
"""
