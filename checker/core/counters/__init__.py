"""Check a network whose counters, such as sequence numbers, grow without bound.

The technique is data abstraction with refinement. Unlike CEGAR, refinement derives no predicates
from a spurious counterexample: it only keeps more detail about the numbers.

With ints, such a network has infinitely many states. So the search runs on a *symbolic model*,
in which `counter` returns a symbolic `Number`. The symbolic model renumbers the counters in each
state: 7 and 9 may become the same state as 3 and 5. Their order is always kept. A higher
*resolution* keeps more detail, such as small differences.

The symbolic model covers every real execution, so a property that holds there really holds. But it
may have impossible executions too. So each counterexample is repeated with ints before it is
reported, and no code outside the search sees a `Number`.

* `detection.py` imports the other modules only if a network has counters.
* `symbolic_model.py` builds the symbolic model, for one resolution.
* `search.py` raises the resolution until the verdicts are certain.
* `memoized.py` begins each search, and hands a large one to the compiled engine.
* `real_paths.py` repeats a path with ints.
"""
