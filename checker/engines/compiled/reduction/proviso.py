"""The cycle proviso: every cycle of the reduced graph must contain a fully expanded state.

Otherwise a step could be postponed forever (the ignoring problem). One state of each SCC of reduced
states is expanded fully and the search continues, until no such SCC remains. Stubborn sets preserve
the states without enabled steps, and the shortest paths to them. A network's quiescent state that
has a self-loop may be found only here, by a longer path.
"""

from __future__ import annotations

from collections.abc import Callable

import numpy as np

from roamcheck.checker.engines.compiled.cycles import cycle_candidates
from roamcheck.checker.engines.compiled.reconstruct import rebuild
from roamcheck.checker.engines.compiled.search import CompiledSearch
from roamcheck.checker.verdicts.verdict import Progress


def run_to_completion(search: CompiledSearch, observe: Callable[[Progress], None] | None) -> None:
    """Start or continue a search until it is exhausted and satisfies the cycle proviso.

    Raises StopSearch if it ends early.
    """
    if not search.states:
        search.initialize(observe)
    search.run(observe)
    while search.reduction is not None:
        full = search.full.read(0, len(search.full)).copy()
        for state_ids, _ in search.reexpanded:
            full[state_ids] = 1
        cyclic = cycle_candidates.cyclic_states(search, 1 - full)
        if not len(cyclic.states):
            break
        chosen = cyclic.states[np.unique(cyclic.component, return_index=True)[1]]
        chosen.sort()
        search.expand_fully(chosen, rebuild(search, chosen))
        search.run(observe)
