"""Write the short reason for a violation that a check prints under its final FAILED line.

That last part of the output is the *closing block*. It may also hint that the user meant another
kind of property.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

from roamcheck.checker.counterexamples.wording.closing import MAX_CAUSE_ROWS
from roamcheck.checker.counterexamples.wording.display import display_heading
from roamcheck.checker.counterexamples.wording.paths import MAX_VALUE
from roamcheck.checker.counterexamples.wording.shortening import abridged, cut_middle
from roamcheck.checker.support.facts import Fact, as_coverage, as_fact
from roamcheck.checker.support.output import HandlerOutput
from roamcheck.checker.support.text import wrap_words
from roamcheck.model.compiler.budget import RENEW
from roamcheck.model.interface import Disabled, PropertyKind, State, Step, StepKind, fire
from roamcheck.nodes.violation import Violation

from .conclusion import displayed_violation, earlier_node_texts, false_parts, violation_line
from .elapsed import is_tick
from .execution import execute_step
from .offending import MAX_VALUES, item_rank
from .reasons import false_predicates
from .trace import Trace, TraceStep

LIVENESS_KINDS = (PropertyKind.EVENTUALLY_ALWAYS, PropertyKind.LEADS_TO, PropertyKind.RUN)
CAUSE_WIDTH = 78
VALUE_LIMITS = (MAX_VALUE, 80, 50, 30)  # characters per value, tried until the cause fits
MAX_LOOKAHEAD = 500  # states to search for the effect of an optional step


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
    link = "; it fails because " if first.startswith("expected: ") else ", because "
    shown = () if reasons else violation.values[:MAX_VALUES]
    values = [(name, text, item_rank(earlier_node_texts(trace, name), ())) for name, text in shown]
    for limit in VALUE_LIMITS:
        line = cut_middle(first, 2 * limit if values or reasons else 3 * limit)
        if reasons:
            line += link + ", and ".join(each.clause(limit) for each in reasons)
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
    used = display_heading("; ".join(trace.system.used_assumptions(trace)))
    return [*facts, Fact("assumes", used, f"the trace assumes: {used}")] if used else [*facts]


def idle_hints(trace: Trace) -> list[str]:
    """Return a row that names the optional steps that matter where a liveness trace ends."""
    prop = trace.prop
    is_liveness = prop is not None and prop.kind in LIVENESS_KINDS and prop.deadline is None
    if not is_liveness or trace.error or trace.loop_start not in (None, trace.length):
        return []
    texts: dict[State, str] = {}  # by the state after the step
    model = trace.model
    # The verdict must print even if a step outside the trace raises. Its output is hidden.
    with (
        suppress(Exception),
        trace.system.imports(),
        HandlerOutput().diverted(runs_own_handlers=True),
    ):
        for index, step in enumerate(model.steps):
            is_internal = is_tick(step) or step.action == RENEW
            if step.kind is StepKind.MAY and not (is_fault(step) or is_internal):
                done = execute_step(trace.system.presenter, model, 0, index, trace.vectors[-1])
                if isinstance(done, TraceStep):
                    texts.setdefault(done.after, f'"{cut_middle(str(done), MAX_VALUE)}"')
        texts = {state: texts[state] for state in nearest_to_effect(trace, [*texts])}
    if not texts:
        return []
    first, *others = dict.fromkeys(texts.values())
    more = f" (or {len(others)} more)" if others else ""
    return [Fact("hint", f"the run may end here: {first}{more} is optional, and need not happen")]


def is_fault(step: Step) -> bool:
    return step.kind is StepKind.LOSS or any(key in ("budget", "cut") for key, _ in step.arguments)


def nearest_to_effect(trace: Trace, starts: list[State]) -> list[State]:
    """Return the `starts` from which the fewest steps change what the violated property reads.

    Each start follows the trace's last state by one optional step. Only the nearest count, since a
    useless step can be followed by a useful one. Footprints would not tell: any handler may send to
    any neighbour. If the search gives up, the starts that it has not ruled out are returned.
    """
    model, prop, violation, states = trace.model, trace.prop, trace.violation, trace.vectors
    if not (starts and prop and violation):
        return starts
    predicates = [p for p, _ in false_predicates(model, prop, violation, states, trace.loop_start)]
    parts = [(slot, read) for p in predicates for slot, read in p.observed.items() if read]

    def view(state: State) -> object:
        verdicts = [p.fails(tuple(state[slot] for slot in p.reads)) for p in predicates]
        return verdicts, [read(state[slot]) for slot, read in parts]

    at_end = view(states[-1])
    steps = [step for step in model.steps if not is_fault(step)]
    seen = {states[-1], *starts}
    layer = [(start, start) for start in starts]  # each state, with the start that leads to it
    while layer and predicates:
        if found := [start for start, state in layer if view(state) != at_end]:
            return found
        following = []
        for start, state in layer:
            if len(seen) > MAX_LOOKAHEAD:
                return [start for start, _ in layer]
            for after in (fire(model, step, state) for step in steps):
                if not isinstance(after, Disabled) and after not in seen:
                    seen.add(after)
                    following.append((start, after))
        layer = following
    return [start for start, _ in layer]


def start_hints(trace: Trace) -> list[str]:
    """Return the advice for a user's `always` property that is false in the initial state."""
    if trace.steps or trace.prop is None or trace.prop.kind is not PropertyKind.EVERY_STATE:
        return []
    # Skip built-in properties and those about routing loops, which are surely meant as invariants.
    is_built_in = trace.model.is_scenario or trace.has_hidden_property
    if is_built_in or any(predicate.record_hops for predicate in trace.prop.predicates):
        return []
    text = (
        f"{trace.shown_name} is false before anything has happened, and `always` means every state."
        " If it has only to become true, list it under eventually_always="
    )
    return [Fact("hint", text)]
