"""Show the part of a state that offends: below a trace, and as the cause in a closing block."""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from roamcheck.checker.core.support.facts import Fact
from roamcheck.checker.core.support.text import plural, wrap_words
from roamcheck.checker.core.wording.closing import MAX_CAUSE_ROWS
from roamcheck.checker.core.wording.paths import MAX_VALUE
from roamcheck.checker.core.wording.readable import fold, readable
from roamcheck.checker.core.wording.shortening import Rank, abridged, cut_middle
from roamcheck.model.interface import PropertyKind
from roamcheck.nodes.violation import Violation

from .elapsed import format_seconds
from .printing import for_nodes, rows
from .spaces import ReferenceSpace

if TYPE_CHECKING:
    from .reasons import Because
    from .trace import Trace

MAX_STATE_ROWS = 12  # of the values below a trace that are shown whole
MAX_VALUES = 3  # that are shown of a larger state
STATE_WIDTH = 330  # characters, which those values share
MAX_MESSAGE = 400  # characters of one line that a property returns
CAUSE_WIDTH = 78
VALUE_LIMITS = (MAX_VALUE, 80, 50, 30)  # tried in turn, until a cause fits
SHORTENED = "shortened; -v or roamcheck replay shows the whole state"


def item_rank(trace: Trace, name: str, reasons: Sequence[Because]) -> Rank:
    """Rank the items of a node: first what the reasons name, then what the trace has changed."""
    nodes = [trace.system.presenter.nodes(trace.model, state).get(name) for state in trace.vectors]
    # The node at the start, and before its last change.
    previous = next((node for node in reversed(nodes) if node != nodes[-1]), nodes[0])
    with trace.system.imports():
        earlier = [readable(node) for node in (nodes[0], previous) if node is not None]
    values = {text for each in reasons for _, text in each.subjects}
    # A short operand, such as a length, would match items by chance.
    values |= {text for each in reasons for _, text in each.operands if len(text) > 3}
    patterns = [re.compile(rf"(?<![\w.-]){re.escape(text)}(?![\w.])") for text in values]
    words = {word for each in reasons for word in re.findall(r"\w+", each.condition)}

    def rank(item: str) -> int:
        attribute = item.partition("=")[0].removeprefix("global ")
        mentions = (attribute in words) + sum(bool(each.search(item)) for each in patterns)
        return (len(earlier) + 1) * mentions + sum(item not in text for text in earlier)

    return rank


def offending_lines(trace: Trace, violation: Violation, statement: Sequence[str]) -> list[str]:
    """Return the lines that state a violation, then its values. A large state is shortened."""
    lines = [cut_middle(line, MAX_MESSAGE) for line in statement]
    whole = [line for name, text in violation.values for line in fold(f"{name} = {text}")]
    if rows(whole) <= MAX_STATE_ROWS and sum(map(len, whole)) <= MAX_STATE_ROWS * CAUSE_WIDTH:
        return [*lines, *whole]
    reasons = trace._reasons(may_be_whole=True)
    named = {text for each in reasons for _, text in each.subjects}
    shown = sorted(violation.values, key=lambda value: value[0] not in named)[:MAX_VALUES]
    limit = STATE_WIDTH // len(shown)
    lines += [f"because {each.clause(MAX_VALUE)}" for each in reasons if not each.is_singled_out]
    for name, text in shown:
        lines.append(f"{name} = {abridged(text, limit, item_rank(trace, name, reasons))}")
    if others := len(violation.values) - len(shown):
        lines.append(f"and {plural(others, 'more value')}")
    return [*lines, f"({SHORTENED})"]


def unsettled_lines(trace: Trace) -> list[str]:
    """Return what is still false at the end of a run that violates nothing, as a suspicion."""
    if trace.time is None or not trace.has_plain_clock:
        return []
    space = ReferenceSpace(trace.model)
    lines = []
    for prop in trace.model.properties:
        if prop.kind is not PropertyKind.EVENTUALLY_ALWAYS:
            continue
        violations = []
        with suppress(Exception), trace.system.imports():  # the trace must print in any case
            violations = space.failing(prop, trace.vectors[-1])
        for violation in violations[:1]:
            nodes = trace.system.presenter.participants(trace)
            names = [name for name, _ in violation.values if name in nodes]
            line = f"{prop.name} is false{for_nodes(names)} at t = {format_seconds(trace.time)}"
            if violation.describes_failure:
                line += f": {violation.conjunct}"
            reasons = replace(trace, property=prop.name, violation=violation).reason_lines()
            lines += [line, *(f"     {reason}" for reason in reasons)]
    return lines


def fits(cause: str) -> bool:
    lines = wrap_words(cause, CAUSE_WIDTH)
    return len(lines) <= MAX_CAUSE_ROWS and max(map(len, lines)) <= CAUSE_WIDTH


def cause_line(trace: Trace) -> str:
    """Return the violation for a closing block, with the false part of its property if known."""
    line = trace.violation_line
    violation = trace.displayed_violation
    if violation is None or trace.system.presenter.violation_sentence(trace):
        return line
    is_small = fits(line) and all(len(text) <= MAX_VALUE for _, text in violation.values)
    has_details = bool(violation.values) or bool(
        trace.violation and trace.violation.describes_failure
    )
    reasons = trace._reasons(may_be_whole=not (is_small and has_details))
    if is_small and not reasons:
        return line
    first, _, rest = violation.conjunct.strip().partition("\n")
    if rest:
        first += " …"
    link = "; it fails because " if first.startswith("expected: ") else ", because "
    shown = () if reasons else violation.values[:MAX_VALUES]
    values = [(name, text, item_rank(trace, name, ())) for name, text in shown]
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


def start_hints(trace: Trace) -> list[str]:
    """Return the advice for a user's `always` property that is false in the initial state."""
    prop = next((p for p in trace.model.properties if p.name == trace.property), None)
    if trace.steps or prop is None or prop.kind is not PropertyKind.EVERY_STATE:
        return []
    # Nobody means a loop in the routes, or a library's property, as a goal.
    is_built_in = trace.model.is_scenario or trace.has_hidden_property
    if is_built_in or any(predicate.record_hops for predicate in prop.predicates):
        return []
    text = (
        f"{prop.name} is false before anything has happened, and `always` means every state."
        " If it has only to become true, list it under eventually_always="
    )
    return [Fact("hint", text)]
