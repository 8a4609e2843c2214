"""Write the short reason for a violation that a check prints under its final FAILED line.

That last part of the output is the *closing block*. It may also hint that the user meant another
kind of property.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

from roamcheck.checker.counterexamples.wording.closing import MAX_CAUSE_ROWS
from roamcheck.checker.counterexamples.wording.paths import MAX_VALUE
from roamcheck.checker.support.facts import Fact, as_coverage, as_fact
from roamcheck.checker.support.output import HandlerOutput
from roamcheck.checker.support.text import wrap_words
from roamcheck.model.interface import Property, PropertyKind, StepKind
from roamcheck.nodes.violation import Violation
lazy from roamcheck.checker.counterexamples.wording.shortening import abridged, cut_middle

from .conclusion import displayed_violation, earlier_node_texts, false_parts, violation_line
from .offending import MAX_VALUES, item_rank
from .trace import Trace
lazy from .needed_choices import choice_hints
lazy from .optional_steps import optional_step_hints

LIVENESS_KINDS = (PropertyKind.EVENTUALLY_ALWAYS, PropertyKind.LEADS_TO, PropertyKind.RUN)
CAUSE_WIDTH = 78
VALUE_LIMITS = (MAX_VALUE, 80, 50, 30)  # characters per value, tried until the cause fits
SENTENCE = 110  # the characters of its author's text that a cause keeps at any rate


def fits(cause: str) -> bool:
    lines = wrap_words(cause, CAUSE_WIDTH)
    return len(lines) <= MAX_CAUSE_ROWS and max(map(len, lines)) <= CAUSE_WIDTH


def cause_line(trace: Trace) -> str:
    """Return the violation for a closing block, with the false part of its property if known."""
    line = violation_line(trace)
    violation = displayed_violation(trace)
    if violation is None or trace.system.presenter.violation_sentence(trace):
        return line
    is_small = fits(line) and all(len(text) <= MAX_VALUE for _, text in violation.values)
    has_details = bool(violation.values) or bool(
        trace.violation and trace.violation.describes_failure
    )
    reasons = false_parts(trace, may_be_whole=not (is_small and has_details))
    if is_small and not reasons:
        return line
    first, _, rest = violation.conjunct.strip().partition("\n")
    if rest:
        first += " …"
    shown = () if reasons else violation.values[:MAX_VALUES]
    values = [(name, text, item_rank(earlier_node_texts(trace, name), ())) for name, text in shown]
    for limit in VALUE_LIMITS:
        line = cut_middle(first, max(SENTENCE, (2 if values or reasons else 3) * limit))
        if reasons:
            line += ", because " + ", and ".join(each.clause(limit) for each in reasons)
        line += "".join(f"; {name} = {abridged(text, limit, rank)}" for name, text, rank in values)
        if fits(line):
            break
    state = str(Violation("", violation.values))
    if reasons and is_small and fits(line + state):
        return line + state
    if values and len(values) < len(violation.values):
        line += "; …"
    return line if fits(line) else cut_middle(line, (MAX_CAUSE_ROWS - 1) * CAUSE_WIDTH)


def narrowed_to(trace: Trace, heading: Iterable[str]) -> list[str]:
    """Return a heading's facts, with only those assumptions shown that a counterexample uses.

    The full list of assumptions is left to `-v`.
    """
    facts = [as_coverage(f) if f.label == "assumes" else f for f in map(as_fact, heading)]
    used = "; ".join(trace.system.used_assumptions(trace))
    return [*facts, Fact("relies on", used, f"the trace assumes: {used}")] if used else [*facts]


def idle_hints(trace: Trace) -> list[str]:
    """Return the hint about optional steps, if a liveness trace ends without a cycle."""
    prop = trace.prop
    is_liveness = prop is not None and prop.kind in LIVENESS_KINDS and prop.deadline is None
    if not is_liveness or trace.error or trace.loop_start not in (None, trace.length):
        return []
    if not any(step.kind is StepKind.MAY for step in trace.model.steps):
        return []
    return optional_step_hints(trace)


def chance_hints(trace: Trace) -> list[str]:
    """Return the hint that the trace needs one order of a set or one draw, if it does."""
    has_ways = any(name == "way" for step in trace.model.steps for name, _ in step.arguments)
    runtime = getattr(trace.system, "runtime", None)
    if trace.model.is_scenario or not (has_ways and runtime and runtime.has_cheap_states):
        return []
    return choice_hints(trace)


def start_hints(trace: Trace) -> list[str]:
    """Return the advice for a user's `always` property that is false in every initial state."""
    if trace.steps or trace.prop is None or trace.prop.kind is not PropertyKind.EVERY_STATE:
        return []
    # Skip built-in properties and those about routing loops, which are surely meant as invariants.
    is_built_in = trace.model.is_scenario or trace.has_hidden_property
    if is_built_in or any(predicate.record_hops for predicate in trace.prop.predicates):
        return []
    # A draw in `start` may be the cause. A random run shows the outcome of only one draw.
    if trace.system.learned.draw_seed or holds_at_some_start(trace, trace.prop):
        return []
    text = (
        f"{trace.shown_name} is false before anything has happened, and `always` means every state."
        " If it has only to become true, list it under eventually_always="
    )
    return [Fact("advice", text)]


def holds_at_some_start(trace: Trace, prop: Property) -> bool:
    """Return whether `prop` is true in some initial state. The user's code may print or raise."""
    with (
        suppress(Exception),
        trace.system.imports(),
        HandlerOutput().diverted(runs_own_handlers=True),
    ):
        for state in trace.model.initial_states:
            if not any(p.fails(tuple(state[s] for s in p.reads)) for p in prop.predicates):
                return True
    return False
