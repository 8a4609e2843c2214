"""The distributed engine: the same answers as the reference explorer, on Spark, level by level."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field
from importlib.util import find_spec
from pathlib import Path
from time import monotonic
from typing import TYPE_CHECKING, Any

import numpy as np

from roamcheck.checker.engines.compiled.engine import collision_bound
from roamcheck.checker.engines.compiled.search import Enough
from roamcheck.checker.engines.compiled.store import StoreError
from roamcheck.checker.engines.compiled.termination import Cycles, no_cycles
from roamcheck.checker.extras import install_hint
from roamcheck.checker.interrupts import defer_interrupts
from roamcheck.checker.scratch import scratch
from roamcheck.checker.verdict import (
    RECURRENCE_KINDS,
    Counts,
    Exploration,
    Progress,
    count_by_action,
    decide_verdicts,
)
from roamcheck.model.interface import Model
from roamcheck.spec.errors import (
    EngineSetupError,
)

if TYPE_CHECKING:
    from roamcheck.checker.engines.distributed.frontier import Frontier


@dataclass(frozen=True, slots=True)
class Where:
    """On which Spark, in how many partitions, and in which folder,
    which all executors have to see.
    """

    master: str | None = None  # default: all cores of this machine, or what spark-submit was told
    properties: Mapping[str, str] = field(default_factory=dict)  # Spark's
    partitions: int | None = None  # default: as many as Spark runs tasks at a time
    folder: Path | None = None  # default: a temporary one, which serves in local mode
    resume: bool = False
    # what a checkpoint in the folder is about
    about: Mapping[str, Any] = field(default_factory=dict)


def explore(
    model: Model,
    *,
    recipe: Callable[[], Model],
    max_states: int | None = None,
    max_depth: int | None = None,
    first: bool = False,
    observe: Callable[[Progress], None] | None = None,
    where: Where | None = None,
    session: Any = None,
) -> Exploration:
    """Explore `model` and give a verdict on each of its properties, as
    `roamcheck.checker.engines.reference.explore` does.

    Executors make the model by `recipe`, a function that can be sent to them.  A limit, a first
    breach or a failed step ends the search between two levels, so more states than `max_states` may
    have been found.  Without a session, which is Spark's, one begins and ends here.  Raises
    EngineSetupError.
    """
    from roamcheck.checker.spark.gateway import spark_home
    from roamcheck.checker.spark.session import spark_session

    if again := [of.name for of in model.properties if of.kind in RECURRENCE_KINDS]:
        raise EngineSetupError(
            f"{', '.join(again)}: what comes again and again is judged on one machine; leave"
            " --engine spark out, or ask for another --property"
        )
    spark_home()
    if find_spec("pyarrow") is None:
        raise EngineSetupError(f"pyarrow is not installed; {install_hint('spark')}")
    from roamcheck.checker.engines.distributed.files import Folder
    from roamcheck.checker.engines.distributed.frontier import Frontier
    from roamcheck.checker.engines.distributed.jobs import Cluster

    where = where or Where()
    with ExitStack() as stack:
        with defer_interrupts():  # what speaks to Java tells of an interrupt by a page of its own
            if session is None:
                begun = spark_session(where.master, where.properties, quick=True)
                session = stack.enter_context(begun)
            if where.folder is None and not str(session.sparkContext.master).startswith("local"):
                raise EngineSetupError(
                    "executors on other machines need a folder that all of them see: name it with"
                    " --checkpoint DIR"
                )
            folder = where.folder or stack.enter_context(scratch())
            search = Frontier(
                model,
                recipe,
                Cluster(session, where.partitions),
                Folder(folder.absolute(), where.about, where.resume),
                where.folder is not None,
                max_states,
                max_depth,
                first,
            )
        return attempt(search, observe)


def attempt(search: Frontier, observe: Callable[[Progress], None] | None) -> Exploration:
    """Search to the end, or as far as one is told to.  Raises EngineSetupError."""
    from roamcheck.checker.engines.distributed.cycles import judge_cycles

    complete = interrupted = False
    stopped: str | None = None
    cycles = no_cycles()
    try:
        with defer_interrupts():
            search.explore(observe)
            cycles = judge_cycles(search)
        complete = True
    except Enough:
        pass
    except StoreError as error:
        stopped = str(error)
    except KeyboardInterrupt:
        interrupted = True
    return result(search, cycles, complete, interrupted, stopped)


def result(
    search: Frontier,
    cycles: Cycles,
    complete: bool,
    interrupted: bool,
    stopped: str | None,
) -> Exploration:
    """What is known now."""
    model = search.model
    failed = None if search.failed is None else search.failure()
    counts = Counts(
        search.states,
        int(search.fired.sum()),
        search.depth,
        search.quiescent,
        cycles.unfair,
        cycles.waiting,
    )
    found = {model.properties[of].name: search.counterexample(of) for of in search.found}
    longer = cycles.liveness.merge_into(found)
    verdicts = decide_verdicts(model, found, counts, complete, failed)
    unfired = tuple(np.flatnonzero(search.fired == 0).tolist())
    return Exploration(
        counts,
        verdicts,
        complete,
        interrupted,
        monotonic() - search.began,
        count_by_action(model, search.fired.tolist()),
        unfired,
        failed,
        stopped,
        collision_bound(search.states, 64),
        not_shortest=longer,
    )
