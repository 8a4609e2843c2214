"""Find the lines of the user's code that changed a node in a trace step, or that ignored an event.

The step's handler calls are run again, under a line tracer.
"""

from __future__ import annotations

from collections.abc import Callable

from roamcheck.checker.counterexamples.traces.step_calls import derivations, handler_calls, sent_by
from roamcheck.checker.counterexamples.traces.trace import TraceStep
from roamcheck.checker.counterexamples.wording.changes import SourceLine
from roamcheck.checker.counterexamples.wording.line_watch import LastLineWatch, LineWatch
from roamcheck.model.classes.calls import ChoiceCall
from roamcheck.model.classes.choices import runs_between
from roamcheck.model.classes.merging import MergedSnapshot
from roamcheck.model.classes.table import prepare_call


def changing_lines(step: TraceStep, name: str) -> list[tuple[str, SourceLine]]:
    """Return (attribute path, source line) for each change to a node in a step, in order."""
    start, end = (step.presenter.nodes(step.model, s).get(name) for s in (step.before, step.after))
    if not isinstance(start, MergedSnapshot) or not isinstance(end, MergedSnapshot):
        return []
    changes = []
    for way in derivations(step, start, end):
        effects = prepare_call(start.variants[0].definition, way, False, ChoiceCall)
        watch = LineWatch(effects.node)
        with watch.watching():
            effects.run(way.call)
        changes += watch.changes
    return changes


def ignoring_line(
    step: TraceStep, node: MergedSnapshot, hides_file: Callable[[str], bool]
) -> SourceLine | None:
    """Return the last source line that a node ran in a step that left the node unchanged.

    Return None if the node sent a message, since it then did not ignore the event.
    """
    state = node.variants[0]
    line = None
    calls = handler_calls(step, node)
    for runs, result in runs_between(state, calls, node, sent_by(step, node.name))[:1]:
        if result.sends:  # this includes sends that the trace omits, as to an unlinked node
            return None
        for run in runs:
            effects = prepare_call(state.definition, run.derivation, False, ChoiceCall)
            watch = LastLineWatch(effects.node, hides_file)
            with watch.watching():
                effects.run(run.derivation.call)
            line = watch.running or line
    return line
