"""Entry point of `--engine spark`, whose results match those of the reference explorer."""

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
from roamcheck.checker.engines.compiled.store import StoreError
from roamcheck.checker.engines.compiled.termination import Cycles, no_cycles
from roamcheck.checker.engines.reference import StopSearch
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
from roamcheck.spec.errors import EngineSetupError

if TYPE_CHECKING:
    from pyspark.sql import SparkSession

    from roamcheck.checker.engines.distributed.frontier import DistributedSearch


@dataclass(frozen=True, slots=True)
class SparkOptions:
    """The cluster, the number of partitions, and a working folder that all executors can access."""

    master: str | None = None  # default: all local cores, or spark-submit's master
    properties: Mapping[str, str] = field(default_factory=dict)  # Spark configuration
    partitions: int | None = None  # default: Spark's default parallelism
    folder: Path | None = None  # default: a temporary folder (local mode only)
    resume: bool = False
    # The inputs that a checkpoint must match in order to be resumed.
    identity: Mapping[str, Any] = field(default_factory=dict)


def explore(
    model: Model,
    *,
    model_factory: Callable[[], Model],
    max_states: int | None = None,
    max_depth: int | None = None,
    first: bool = False,
    observe: Callable[[Progress], None] | None = None,
    options: SparkOptions | None = None,
    session: SparkSession | None = None,
) -> Exploration:
    """Explore `model` on Spark and return a verdict for each property.

    Executors build the model with `model_factory`, which must be picklable. A limit, a first
    violation or a failed step stops the search only between BFS levels, so it may exceed
    `max_states`. Without `session`, a Spark session is started and stopped here. Raises
    EngineSetupError.
    """
    from roamcheck.checker.spark.gateway import spark_home
    from roamcheck.checker.spark.session import spark_session

    if unsupported := [prop.name for prop in model.properties if prop.kind in RECURRENCE_KINDS]:
        raise EngineSetupError(
            f"{', '.join(unsupported)}: --engine spark cannot check recurrence or stabilization"
            " properties; use another engine, or select other properties with --property"
        )
    spark_home()
    if find_spec("pyarrow") is None:
        raise EngineSetupError(f"pyarrow is not installed; {install_hint('spark')}")
    from roamcheck.checker.engines.distributed.files import DistributedManifest
    from roamcheck.checker.engines.distributed.frontier import DistributedSearch
    from roamcheck.checker.engines.distributed.jobs import Cluster

    options = options or SparkOptions()
    with ExitStack() as stack:
        with defer_interrupts():  # Py4J prints a long traceback if interrupted
            if session is None:
                new_session = spark_session(options.master, options.properties, fast_start=True)
                session = stack.enter_context(new_session)
            if options.folder is None and not str(session.sparkContext.master).startswith("local"):
                raise EngineSetupError(
                    "a Spark cluster needs a folder that all executors can access; pass"
                    " --checkpoint DIR"
                )
            folder = options.folder or stack.enter_context(scratch())
            search = DistributedSearch(
                model,
                model_factory,
                Cluster(session, options.partitions),
                DistributedManifest(folder.absolute(), options.identity, options.resume),
                options.folder is not None,
                max_states,
                max_depth,
                first,
            )
        return run_search(search, observe)


def run_search(
    search: DistributedSearch, observe: Callable[[Progress], None] | None
) -> Exploration:
    """Run the search until it completes or is stopped. Raises EngineSetupError."""
    from roamcheck.checker.engines.distributed.cycles import check_cycles

    complete = interrupted = False
    stopped: str | None = None
    cycles = no_cycles()
    try:
        with defer_interrupts():
            search.explore(observe)
            cycles = check_cycles(search)
        complete = True
    except StopSearch:
        pass
    except StoreError as error:
        stopped = str(error)
    except KeyboardInterrupt:
        interrupted = True
    return make_exploration(search, cycles, complete, interrupted, stopped)


def make_exploration(
    search: DistributedSearch,
    cycles: Cycles,
    complete: bool,
    interrupted: bool,
    stopped: str | None,
) -> Exploration:
    """Return the counts and verdicts of a finished or stopped search."""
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
    counterexamples = {
        model.properties[index].name: search.counterexample(index) for index in search.violations
    }
    longer = cycles.liveness.merge_into(counterexamples)
    verdicts = decide_verdicts(model, counterexamples, counts, complete, failed)
    unfired = tuple(np.flatnonzero(search.fired == 0).tolist())
    return Exploration(
        counts,
        verdicts,
        complete,
        interrupted,
        monotonic() - search.start_time,
        count_by_action(model, search.fired.tolist()),
        unfired,
        failed,
        stopped,
        collision_bound(search.states, 64),
        not_shortest=longer,
    )
