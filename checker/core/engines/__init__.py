"""The fast engines, which must match the counts and verdicts of `search/reference.py`.

* `memoized`: the same search in pure Python, with interned values and memoized steps.
* `compiled`: native kernels, hash compaction, checkpoints, and the reduction of scenarios.

`auto` starts with the memoized engine and switches to the compiled one for large models. `dispatch`
selects an engine by name.
"""

from roamcheck.checker.core.verdicts.verdict import LIVENESS_KINDS
from roamcheck.model.interface import Model


def is_reducible(model: Model) -> bool:
    """Return whether partial-order reduction preserves the model's verdicts.

    Under a state constraint, a skipped order could be the only one that stays inside it. Guards
    read slots outside the footprints, from which independence is derived.
    """
    if model.constraints or any(step.constraints for step in model.steps):
        return False
    has_liveness = any(p.kind in LIVENESS_KINDS for p in model.properties)
    return model.semantics.declares_independence or not has_liveness
