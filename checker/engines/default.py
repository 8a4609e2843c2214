"""The engine that is asked where nothing is said: by look-up, in plain Python as long as there are
few states, and by compiled loops beyond.

Its answers are those of the reference explorer, whenever it changes over.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from time import monotonic
from typing import TYPE_CHECKING

from roamcheck.checker.verdict import AGAIN, Exploration, Progress
from roamcheck.model.interface import Model

from . import enabled, plain

if TYPE_CHECKING:
    from roamcheck.checker.engines.tabled.checkpoint import Checkpoint

FEW = 10_000  # states: in plain Python they take less time than the compiled loops take to load


def explore(
    model: Model,
    *,
    max_states: int | None = None,
    max_depth: int | None = None,
    first: bool = False,
    observe: Callable[[Progress], None] | None = None,
    workers: int = 1,
    wide: bool = False,
    reduce: bool = False,
    max_memory: int | None = None,
    checkpoint: Checkpoint | None = None,
    debug: bool = False,
) -> Exploration:
    """Explore `model` and give a verdict on each of its properties, as
    `roamcheck.checker.engines.reference.explore` does.

    The options are those of `roamcheck.checker.engines.compiled.explore`.  What is small is
    explored whole, whatever may be reduced. With a limit of memory, a checkpoint or `debug` the
    compiled loops do all of it.  Raises EngineSetupError.
    """
    began, grows, known = monotonic(), "", 0
    # the compiled loops do not know what comes again and again
    only_plain = any(of.scope in AGAIN for of in model.properties)
    if (max_memory is None and checkpoint is None and not debug) or only_plain:
        kind = plain.Search if model.says_idle else enabled.Plain
        search = kind(model, max_states, max_depth, first)
        if not only_plain and (max_states is None or max_states > FEW):
            search.hand_over(FEW)
        found = search.explore(observe)
        if not search.full or len(search.states) == max_states:
            return found
        grows = search.growing() if isinstance(search, enabled.Plain) else ""
        if grows:
            observe = enabled.noting(observe, began, lambda: grows)
        known = len(search.states)
        del search
    from . import compiled  # takes half a second to load

    found = compiled.explore(
        model,
        max_states=max_states,
        max_depth=max_depth,
        first=first,
        observe=observe,
        workers=workers,
        wide=wide,
        reduce=reduce,
        max_memory=max_memory,
        checkpoint=checkpoint,
        debug=debug,
        whole=FEW if known < FEW else 0,
    )
    if not found.complete and not model.says_idle and found.stopped is None:
        why = f": {grows}" if grows else ""
        found = replace(found, stopped=f"the search did not come to its end{why}")
    return replace(found, seconds=monotonic() - began)
