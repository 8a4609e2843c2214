"""Find a trace that leads to an exception which a framework catches and only logs.

Such an exception causes a warning, but no step fails, so the search keeps no path to it. The search
is therefore repeated on a model in which logged exceptions are fatal, until the first failure.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.core.results.assembly import stopped_by
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.core.system import Uses
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.nodes.errors import RoamcheckError
from roamcheck.nodes.learned import FATAL_LOGS, Learned
from roamcheck.programs.model.nodes import precision_in

LOGGED_EXCEPTION = "logged_exception"  # names the trace


def with_crash_trace(
    result: Result, searched: NetworkBuilder, search: Callable[[NetworkBuilder], Result]
) -> Result:
    """Return `result` with a warning for each exception logged in the model of `searched`.

    `search` is run on a new model to get a trace for the first such exception.
    """
    logged = precision_in(searched).logged
    if not logged:
        return result
    warnings = dict.fromkeys([*result.warnings, *logged.values()])
    result = replace(result, warnings=(*warnings,))
    if result.warning_traces or result.stats.interrupted:
        return result
    builder = NetworkBuilder(replace(searched.system, selected=(NO_EXCEPTION,)))
    builder.prepare(Uses(merged_dicts=False))
    builder.system = builder.system.with_learned(Learned(runtime_settings={FATAL_LOGS: 1}))
    try:
        second = search(builder)
    except KeyboardInterrupt as cause:
        return stopped_by(result, cause)
    except MemoryError, RoamcheckError:  # the warning stands without a trace
        return result
    if second.stats.interrupted:
        return stopped_by(result, KeyboardInterrupt())
    if second.failure is None or not hasattr(second.failure.error, "is_logged"):
        return result
    return replace(result, warning_traces={LOGGED_EXCEPTION: second.failure.trace})
