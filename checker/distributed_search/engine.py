"""Explore all states of a model on Spark, and return the verdicts (`--engine spark`).

The results match those of the plain breadth-first search in `checker/engines/reference.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field, replace
from importlib.util import find_spec
from pathlib import Path
from time import monotonic
from typing import Any

import numpy as np

from roamcheck.checker.core.system import ModelBuilder
from roamcheck.checker.engines.compiled.engine import collision_bound
from roamcheck.checker.engines.compiled.storage.manifest import CheckpointError
from roamcheck.checker.engines.compiled.storage.store import StoreError
from roamcheck.checker.engines.compiled.termination import Cycles, no_cycles
from roamcheck.checker.engines.context import NO_CONTEXT, SearchContext
from roamcheck.checker.engines.reference import StopSearch
from roamcheck.checker.support.extras import install_hint
from roamcheck.checker.support.interrupts import defer_interrupts
from roamcheck.checker.support.storage.scratch import scratch
from roamcheck.checker.verdicts.verdict import (
    BASIC_KINDS,
    LIVENESS_KINDS,
    NETWORK_KINDS,
    RECURRENCE_KINDS,
    Counterexample,
    Counts,
    Exploration,
    Progress,
    Unknown,
    count_by_action,
    decide_verdicts,
    last_whole_level,
)
from roamcheck.model.interface import Model
from roamcheck.nodes.errors import EngineSetupError, RebuildModel
lazy from roamcheck.checker.cluster.session import is_connect, spark_session

from .codec import CorruptDataError
from .replica import ModelFactory, Replica
lazy from .cycles import check_cycles
lazy from .files import DistributedManifest
lazy from .frontier import DistributedSearch
lazy from .jobs import SETTINGS, SparkCluster
lazy from .liveness import check_on_driver, required_bytes

NO_RECURRENCE = "--engine spark does not check recurrence or stabilization; use --engine tabled"


@dataclass(frozen=True, slots=True)
class SparkOptions:
    """The cluster, the number of partitions, and a working folder that all executors can access."""

    master: str | None = None  # default: all local cores, or spark-submit's master
    properties: Mapping[str, str] = field(default_factory=dict)  # Spark configuration
    partitions: int | None = None  # default: one per task slot
    folder: Path | None = None  # default: a temporary folder (local mode only)
    resume: bool = False
    # The inputs that a checkpoint must match in order to be resumed.
    identity: Mapping[str, Any] = field(default_factory=dict)


@contextmanager
def open_cluster(options: SparkOptions) -> Iterator[SparkCluster]:
    """Start Spark, or borrow the active session. Raises EngineSetupError."""
    for package in ("pyspark", "pyarrow"):
        if find_spec(package) is None:
            raise EngineSetupError(f"{package} is not installed; {install_hint('spark')}")
    with ExitStack() as stack:
        with defer_interrupts():  # Py4J prints a long traceback if interrupted
            session = stack.enter_context(
                spark_session(
                    options.master, options.properties, fast_start=True, defaults=SETTINGS
                )
            )
            # A Spark Connect session does not reveal its master URL, so assume a remote cluster.
            master = "" if is_connect(session) else str(session.sparkContext.master)
            if options.folder is None and not master.startswith("local"):
                raise EngineSetupError(
                    "a Spark cluster needs a folder that all executors can access; pass"
                    " --checkpoint DIR"
                )
            cluster = SparkCluster(session, options.partitions)
        yield cluster


def explore(
    model: Model,
    *,
    model_factory: ModelFactory,
    builder: ModelBuilder | None = None,
    max_states: int | None = None,
    max_depth: int | None = None,
    first: bool = False,
    observe: Callable[[Progress], None] | None = None,
    options: SparkOptions | None = None,
    cluster: SparkCluster | None = None,
    context: SearchContext = NO_CONTEXT,
) -> Exploration:
    """Explore all states of `model` on Spark, and return the verdicts. Raises EngineSetupError.

    If `builder` is given, `model` must be the last model that it has built. Executors build their
    own copy with `model_factory`, which must be picklable. The search stops only between BFS
    levels, even for a violation or a failed step, so it may exceed `max_states`. Without `cluster`,
    a Spark session is opened and closed here.
    """
    options = options or SparkOptions()
    with ExitStack() as stack:
        cluster = cluster or stack.enter_context(open_cluster(options))
        folder = options.folder or stack.enter_context(scratch())
        search = DistributedSearch(
            Replica(model, builder, context),
            model_factory=model_factory,
            cluster=cluster,
            manifest=DistributedManifest(folder.absolute(), options.identity, options.resume),
            durable=options.folder is not None,
            max_states=max_states,
            max_depth=max_depth,
            first=first,
        )
        return run_search(search, observe)


def run_search(
    search: DistributedSearch, observe: Callable[[Progress], None] | None
) -> Exploration:
    """Run the search until it completes or is stopped. Raises EngineSetupError, RebuildModel."""
    complete = interrupted = is_exhausted = False
    stopped: str | None = None
    cycles: Cycles | Unknown = no_cycles()
    try:
        with defer_interrupts():
            # A limit, a violation or a failed step ends the search, but is not an error.
            with suppress(StopSearch):
                search.explore(observe, violation_publisher(search))
                is_exhausted = True
            cycles = check_liveness(search, is_exhausted)
        complete = is_exhausted
    except CorruptDataError as error:
        raise CheckpointError(f"{error}; start again in another folder") from None
    except StoreError as error:
        stopped = str(error)
    except KeyboardInterrupt:
        interrupted = True
    except Exception as error:
        with suppress(Exception):  # the files that hold the paths may now be unreadable
            record_violations(search)
        # The model needs more steps than it was built with. The caller rebuilds it.
        if isinstance(error, RebuildModel):
            search.manifest.discard()  # the checkpoint's step indices belong to the old model
        raise
    return make_exploration(
        search, cycles, complete=complete, interrupted=interrupted, stopped=stopped
    )


def check_liveness(search: DistributedSearch, is_exhausted: bool) -> Cycles | Unknown:
    """Check the liveness properties on the explored graph, and return the cycles that were found.

    A bundled protocol is checked only if `is_exhausted`, that is, if every reachable state was
    expanded. A user's model is also checked on a partial graph. Returns Unknown if the driver lacks
    the memory.
    """
    if search.model.semantics.has_move_budget:
        return check_cycles(search) if is_exhausted else no_cycles()
    # A step raised, or the user asked to stop at the first violation: the outcome is decided.
    if search.failed is not None or search.is_at_first_violation():
        return no_cycles()
    try:
        # This check does not count cycles, so both counts in `Cycles` are 0.
        return Cycles(0, 0, check_on_driver(search))
    except MemoryError:
        size = f"{max(1, required_bytes(search) >> 20):,} MB"
        return Unknown(
            f"liveness needs about {size} of free memory on the Spark driver;"
            " give the driver more, or use --engine tabled"
        )


def count(search: DistributedSearch) -> Counts:
    """Return the numbers of states and transitions found so far. Cycles are not counted."""
    return Counts(
        states=search.states,
        transitions=int(search.fired.sum()),
        depth=search.depth,
        quiescent=search.quiescent,
    )


def record_violations(search: DistributedSearch) -> dict[str, Counterexample]:
    """Return the path to each violating state, and record the paths in `search.recorder`."""
    with defer_interrupts():
        paths = search.counterexamples()
        search.recorder.record(search.model, paths, count(search), are_shortest=True)
    return paths


def violation_publisher(search: DistributedSearch) -> Callable[[], None]:
    """Return a callback that reports the violations found so far, for use between BFS levels."""
    recorded = 0

    def publish_violations() -> None:
        nonlocal recorded
        if search.recorder.is_awaited and len(search.violations) > recorded:
            recorded = len(search.violations)
            record_violations(search)
        search.recorder.publish()

    return publish_violations


def make_exploration(
    search: DistributedSearch,
    outcome: Cycles | Unknown,
    complete: bool,
    interrupted: bool,
    stopped: str | None,
) -> Exploration:
    """Return the counts and verdicts of a finished or stopped search.

    `outcome` holds the cycles that the liveness check found, or the reason why it could not run.
    `complete` means that every state was explored, and `interrupted` that the user pressed Ctrl-C.
    `stopped` is the text of the storage or Spark error that ended the search, if any.
    """
    model = search.model
    cycles = no_cycles() if isinstance(outcome, Unknown) else outcome
    counterexamples = record_violations(search)
    failed = None if search.failed is None else search.failure()
    counts = replace(count(search), unfair_cycles=cycles.unfair, waiting_cycles=cycles.waiting)
    # Add the liveness counterexamples. `not_shortest` names the properties for which a shorter
    # counterexample may exist.
    not_shortest = cycles.liveness.merge_into(counterexamples)
    checked_depth = last_whole_level(counts, ends_at_level=search.is_at_limit())
    verdicts = decide_verdicts(
        model,
        counterexamples,
        counts,
        complete,
        failed,
        checked_depth,
        supports=BASIC_KINDS if model.semantics.has_move_budget else NETWORK_KINDS,
        vacuous=cycles.liveness.vacuous,
        has_fair_execution=cycles.liveness.has_fair_execution,
        reliances=cycles.liveness.reliances,
    )
    for prop in model.properties:
        if prop.kind in RECURRENCE_KINDS:
            verdicts[prop.name] = Unknown(NO_RECURRENCE)
        elif prop.kind in LIVENESS_KINDS and isinstance(outcome, Unknown):
            # The liveness check did not run, but a counterexample that the search found is still
            # valid.
            if prop.name in counterexamples:
                not_shortest |= {prop.name}  # a path into a cycle may be a shorter counterexample
            else:
                verdicts[prop.name] = outcome
    unfired = tuple(np.flatnonzero(search.fired == 0).tolist())
    return Exploration(
        counts=counts,
        verdicts=verdicts,
        complete=complete,
        interrupted=interrupted,
        seconds=monotonic() - search.start_time,
        steps_by_action=count_by_action(model, search.fired.tolist()),
        unfired=unfired,
        failed=failed,
        stopped=stopped,
        checked_depth=checked_depth,
        collision_bound=collision_bound(search.states, 64),
        not_shortest=not_shortest,
        bounded=search.bounded,
    )
