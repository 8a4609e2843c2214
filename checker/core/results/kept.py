"""Add to a check's result the counterexamples and witnesses that any of its searches found.

A check may run several searches, and the last need not find every path again. So each search
records its paths (`verdicts/recorder.py`). A recorded path counts only if it replays on the latest
model.
"""

from __future__ import annotations

from dataclasses import replace

from roamcheck.checker.support.time_limit import never_forced
from roamcheck.checker.verdicts.failures import NO_EXCEPTION, UserCodeError
from roamcheck.checker.verdicts.recorder import PathRecorder, RecordedPath
from roamcheck.checker.verdicts.verdict import Exploration, Reachable, Unknown, Violated, path_of
from roamcheck.model.interface import Model
from roamcheck.nodes.errors import ModelError, ReplayMismatch
lazy from roamcheck.checker.counterexamples.traces.trace import TraceSource

lazy from .replay import build_trace


@never_forced()
def with_recorded_paths(
    exploration: Exploration, recorder: PathRecorder, system: TraceSource, model: Model
) -> Exploration:
    """Return `exploration`, updated with each recorded path that is new or shorter and replays."""
    verdicts = dict(exploration.verdicts)
    not_shortest = set(exploration.not_shortest)
    for recorded in sorted(recorder.found, key=lambda f: (f.path.length, not f.is_shortest)):
        name = recorded.name
        # Ignore helper properties that a search adds, such as a scenario's premises.
        if name not in verdicts and name != NO_EXCEPTION:
            continue
        if name in verdicts and (own := path_of(verdicts[name])) is not None:
            rank = (recorded.path.length, not recorded.is_shortest)
            if (own.length, name in not_shortest) <= rank:
                continue
            if recorded.is_provisional and path_of(exploration.verdicts[name]) is not None:
                continue
        if (confirmed := confirm(recorded, system, model)) is None:
            continue
        verdicts[name] = (Reachable if confirmed.is_witness else Violated)(confirmed.path)
        if confirmed.is_shortest:
            not_shortest.discard(name)
        else:
            not_shortest.add(name)
    return replace(exploration, verdicts=verdicts, not_shortest=frozenset(not_shortest))


def confirm(recorded: RecordedPath, system: TraceSource, model: Model) -> RecordedPath | None:
    """Return the recorded path as a path through `model`, or None if it does not replay there."""
    if (moved := recorded.moved_to(model)) is None:
        return None
    try:
        build_trace(system, model, moved.path, moved.name, engine="")
    except ReplayMismatch:
        return None
    return moved


def aborted_search(recorder: PathRecorder, model: Model) -> Exploration:
    """Return a stand-in for the result of a search that an error or Ctrl-C has aborted."""
    unfinished = Unknown("the search did not finish")
    return Exploration(
        counts=recorder.counts,
        verdicts={prop.name: unfinished for prop in model.properties},
        complete=False,
        interrupted=False,
        seconds=0.0,
        steps_by_action={},
    )


def invalidates_paths(cause: BaseException) -> bool:
    """Return whether the error that aborted a search makes the paths found so far untrustworthy.

    A model that breaks a rule, say by changing a global, may have corrupted the memoized steps, and
    a replay would not show that.
    """
    return isinstance(cause, ModelError) and not isinstance(cause, UserCodeError)
