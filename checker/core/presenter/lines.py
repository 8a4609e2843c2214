"""Run a class node's calls in a step again, to see which lines change it, or leave it alone."""

from __future__ import annotations

from collections.abc import Callable

from roamcheck.checker.core.traces.step_calls import derivations, handler_calls, sent_by
from roamcheck.checker.core.traces.trace import TraceStep
from roamcheck.checker.core.wording.changes import SourceLine
from roamcheck.checker.core.wording.line_watch import LastLineWatch, LineWatch
from roamcheck.model.classes.calls import ScriptedCall
from roamcheck.model.classes.choices import runs_between
from roamcheck.model.classes.merging import MergedSnapshot
from roamcheck.model.classes.table import prepare_call


def changing_lines(step: TraceStep, name: str) -> list[tuple[str, SourceLine]]:
    """Return each path that the step changes in a node, with the line that does it, in order."""
    start, end = (step.presenter.nodes(step.model, s).get(name) for s in (step.before, step.after))
    if not isinstance(start, MergedSnapshot) or not isinstance(end, MergedSnapshot):
        return []
    changes = []
    for way in derivations(step, start, end):
        effects = prepare_call(start.variants[0].definition, way, False, ScriptedCall)
        watch = LineWatch(effects.node)
        with watch.watching():
            effects.run(way.call)
        changes += watch.changes
    return changes


def ignoring_line(
    step: TraceStep, node: MergedSnapshot, hides_file: Callable[[str], bool]
) -> SourceLine | None:
    """Return the last line that a node runs in a step that leaves it unchanged, unless it sends."""
    state = node.variants[0]
    line = None
    calls = handler_calls(step, node)
    for runs, result in runs_between(state, calls, node, sent_by(step, node.name))[:1]:
        if result.sends:  # also those that the trace omits, as to a node that is not linked
            return None
        for run in runs:
            effects = prepare_call(state.definition, run.derivation, False, ScriptedCall)
            watch = LastLineWatch(effects.node, hides_file)
            with watch.watching():
                effects.run(run.derivation.call)
            line = watch.running or line
    return line
