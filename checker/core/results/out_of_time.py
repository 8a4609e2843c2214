"""Turn the result of a search that the time limit has interrupted into a partial verdict."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from time import monotonic
from typing import Any

from roamcheck.checker.core.property_names import PropertyName
from roamcheck.checker.core.system import DESCRIPTION_KEYS, System
from roamcheck.checker.support.time_limit import TimeLimit, TimeLimitReached
from roamcheck.checker.verdicts.recorder import NO_RECORDER, PathRecorder
from roamcheck.checker.verdicts.stats import Stats
from roamcheck.checker.verdicts.verdict import Holds, Unknown, Unreachable

from .result import PropertyResult, Result


class NothingDecided(Result):
    """The result of a check whose time ran out before the search had any result.

    The model may not have been built yet. Listing its assumptions would start the build again, so
    this result only names the model.
    """

    @property
    def is_applicable(self) -> bool:
        return True

    def __getitem__(self, key: PropertyName) -> PropertyResult:
        return PropertyResult(Unknown(self.doubt or ""))

    def system_heading(self) -> list[str]:
        return [self.system.name]

    def system_json(self) -> dict[str, Any]:
        system = self.system
        return {**dict.fromkeys(DESCRIPTION_KEYS), "file": system.file, **system.settings()}


def result_in_time(
    limit: TimeLimit,
    system: System,
    engine: str,
    search: Callable[[], Result],
    recorder: PathRecorder = NO_RECORDER,
) -> Result:
    """Run `search` under the time limit. If it has no result in time, return `NothingDecided`.

    Time may run out during a rebuild of the model, or soon after the search has restarted. The
    result then has the counts of the largest search, which `recorder` has kept.
    """
    began = monotonic()
    try:
        result = in_time(limit, search)
    except TimeLimitReached:
        why = f"{limit} was reached before the search had a result"
        names = system.selected or recorder.properties
        properties = {name: PropertyResult(Unknown(why)) for name in names}
        stats = Stats(complete=False, seconds=monotonic() - began)
        result = NothingDecided(system, engine, properties, stats, doubt=why)
        result = partial_verdict(result, limit)
    counts = recorder.counts
    if not limit.has_stopped or result.stats.complete or counts.states <= result.stats.states:
        return result
    # The depth stays, since the largest search may have been reduced and skipped shallow states.
    stats = replace(
        result.stats,
        states=counts.states,
        transitions=counts.transitions,
        quiescent=counts.quiescent,
    )
    return replace(result, stats=stats)


def in_time[R: Result](limit: TimeLimit, search: Callable[[], R]) -> R:
    """Return the result of `search`, or what it has found in time. Raises TimeLimitReached."""
    result = limit.run(search)
    return partial_verdict(result, limit) if limit.has_stopped else result


def partial_verdict[R: Result](result: R, limit: TimeLimit) -> R:
    """Return the result with its traces, but with each `holds` and `unreachable` withdrawn.

    This applies even to a complete search, since a later cross-check that might have refuted those
    verdicts was cut short.
    """
    why = f"{limit} was reached before this was confirmed"
    properties = dict(result.properties)
    for name, prop in result.lenient.properties.items():
        if isinstance(prop.verdict, Holds | Unreachable):
            properties[name] = prop.doubted(why)
        elif limit.was_swallowed and prop.trace is not None:
            properties[name] = prop.doubted(
                f"the model caught the interrupt at {limit}; catch Exception, not BaseException"
            )
    stats = replace(
        result.stats,
        interrupted=False,
        stopped=f"it reached {limit} (--seconds)",
        time_limit=limit.seconds,
    )
    doubt = result.doubt or (why if stats.complete else None)
    # Accepting a doubt must not bring back a verdict that the limit has undone.
    withdrawn = {n: p for n, p in result.withdrawn.items() if properties[n] is result.properties[n]}
    return replace(result, properties=properties, withdrawn=withdrawn, stats=stats, doubt=doubt)
