"""The public functions of `roamcheck`. They never print or exit, and write files only on request.

Each takes a target as `load` does. To set a model's parameters or assumptions, pass the result of
`load(target, ...)`.
"""

from __future__ import annotations

import logging
import os
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Never, Unpack

from roamcheck.checker import loader
from roamcheck.checker.check import check_system
from roamcheck.checker.loader import Target
from roamcheck.checker.loader import load as load
from roamcheck.checker.options import EngineKeywords, EngineOptions, SamplingOptions
from roamcheck.checker.result import PropertyName, Result, property_name
from roamcheck.checker.system import System
from roamcheck.checker.traces.trace import Trace
from roamcheck.checker.verdict import Progress
from roamcheck.simulator.timing import Timing
from roamcheck.spec.errors import UsageError

if TYPE_CHECKING:
    from roamcheck.checker.logs.validation import ValidationResult
    from roamcheck.checker.sampling.sampler import SamplingProgress

    from .simulation import SimulationResult

logging.getLogger("roamcheck").addHandler(logging.NullHandler())


def check(
    target: Target,
    *,
    properties: PropertyName | Sequence[PropertyName] = (),
    engine: str = "tabled",
    progress: Callable[[Progress], None] | None = None,
    **options: Unpack[EngineKeywords],
) -> Result:
    """Explore every reachable state, and return a verdict for each of `properties` (default: all).

    `engine` is "tabled", "reference" or "spark"; `options` are the fields of `EngineOptions`.
    After Ctrl-C, the result holds what was found so far and `result.stats.interrupted` is set.
    """
    reject_keywords("check", [key for key in options if key not in EngineKeywords.__annotations__])
    return check_system(
        load_selected(target, properties), engine, EngineOptions(**options), progress
    )


def search(
    target: Target,
    *,
    properties: PropertyName | Sequence[PropertyName] = (),
    strategy: str = "hypothesis",
    examples: int = 2000,
    steps: int = 200,
    seed: int = 0,
    seconds: float | None = None,
    database: str | os.PathLike[str] | None = None,
    targets: bool = True,
    compare: int = 0,
    progress: Callable[[SamplingProgress], None] | None = None,
    **unknown: Never,
) -> Result:
    """Sample `examples` executions of at most `steps` steps, and shrink any that fail.

    `strategy` is "hypothesis", "random" or "swarm". Hypothesis stores failing executions in the
    folder `database` and tries them first next time. `compare` searches that many states breadth
    first for the shortest length. Sampling can refute a property, but never proves one.
    """
    from roamcheck.checker.sampling.search import search_system

    reject_keywords("search", [*unknown])
    folder = None if database is None else Path(database)
    options = SamplingOptions(strategy, targets, examples, steps, seed, seconds, folder, compare)
    return search_system(load_selected(target, properties), options, progress)


def simulate(
    target: Target,
    *,
    properties: PropertyName | Sequence[PropertyName] = (),
    runs: int = 200,
    seed: int = 0,
    timing: Timing | None = None,
    keep_runs: bool = False,
    progress: Callable[[int], None] | None = None,
    **unknown: Never,
) -> SimulationResult:
    """Run the model `runs` times with random delays, and count the runs that violate each property.

    With `keep_runs`, `result.all_traces()` yields every run.
    """
    from .simulation import simulate_system

    reject_keywords("simulate", [*unknown])
    result = simulate_system(
        load_selected(target, properties), runs, seed, timing or Timing(), keep_runs, progress
    )
    if result.unused_option is not None:
        raise UsageError(result.unused_option)
    return result


def validate(
    logs: str | os.PathLike[str], target: Target | None = None, **unknown: Never
) -> ValidationResult:
    """Decide whether the logs in a folder are an execution of the model, and check that execution.

    The logs of a network need its `target`; those of a scenario name their own.
    """
    from roamcheck.checker.logs.validation import validate_logs

    reject_keywords("validate", [*unknown])
    return validate_logs(loader.load_for_logs(Path(logs), target), Path(logs))


def replay(trace: str | os.PathLike[str], target: Target | None = None, **unknown: Never) -> Trace:
    """Execute a trace file again, and re-evaluate its property.

    The trace of a network needs its `target`; that of a scenario is self-contained. Raises
    ReplayMismatch if a step or state differs, or the property is no longer violated.
    """
    reject_keywords("replay", [*unknown])
    if not isinstance(trace, str | os.PathLike):
        raise UsageError(f"replay() takes the path of a trace file, got {type(trace).__name__}")
    return loader.replay_loaded(*loader.load_recording(os.fspath(trace), target))


def load_selected(target: Target, properties: PropertyName | Sequence[PropertyName]) -> System:
    """Load the target, restricted to `properties` if any are named."""
    names = [properties] if isinstance(properties, str) or callable(properties) else properties
    return load(target).select([property_name(name) for name in names or ()])


def reject_keywords(function: str, names: Sequence[str]) -> None:
    for name in names:
        hint = f"write {function}(load(target, {name}=...))"
        hint = hint if name in loader.LOAD_OPTIONS else f"see help(roamcheck.{function})"
        raise UsageError(f"{function}() takes no {name}; {hint}")
