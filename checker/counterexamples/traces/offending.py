"""Format the state that violates a property, cut down to the relevant parts if it is large.

Otherwise one large node would take more room than the trace above it.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from roamcheck.checker.counterexamples.wording.readable import fold, readable
from roamcheck.checker.support.text import plural
from roamcheck.model.support.text import stable_str
from roamcheck.nodes.snapshot import Snapshot
from roamcheck.nodes.violation import Violation
lazy from roamcheck.checker.counterexamples.wording.paths import MAX_VALUE
lazy from roamcheck.checker.counterexamples.wording.shortening import Rank, abridged, cut_middle

from .printing import rows
lazy from .reasons import Because

Values = tuple[tuple[str, str], ...]

MAX_STATE_ROWS = 12  # values that fit in this many rows are shown whole
MAX_VALUES = 3  # how many values are shown of a larger state
STATE_WIDTH = 330  # the characters that the shortened values share
MAX_MESSAGE = 400  # characters of one line that a property returns
SHORTENED = "shortened; -v or roamcheck replay shows the whole state"


def earlier_texts(versions: Sequence[Any]) -> list[str]:
    """Return a node's text at the start and before its last change.

    `versions` has the node as it is in each state of the trace.
    """
    previous = next((node for node in reversed(versions) if node != versions[-1]), versions[0])
    return [readable(node) for node in (versions[0], previous) if node is not None]


def item_rank(earlier: Sequence[str], reasons: Sequence[Because]) -> Rank:
    """Return a function that scores how worth showing an item of a node's text is.

    An item is a part between brackets and commas, such as `count=3`. `reasons` are the conditions
    that make the property false, with their values. Items that they mention score highest, then
    items that the node's `earlier` texts lack.
    """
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


def offending_lines(
    violation: Violation,
    statement: Sequence[str],
    find_reasons: Callable[[], list[Because]],
    earlier: Callable[[str], list[str]],
) -> list[str]:
    """Return the lines that state a violation, then its values. A large state is shortened."""
    lines = [cut_middle(line, MAX_MESSAGE) for line in statement]
    whole = [line for name, text in violation.values for line in fold(f"{name} = {text}")]
    if rows(whole) <= MAX_STATE_ROWS and sum(map(len, whole)) <= MAX_STATE_ROWS * 80:
        return [*lines, *whole]
    reasons = find_reasons()
    named = {text for each in reasons for _, text in each.subjects}
    shown = sorted(violation.values, key=lambda value: value[0] not in named)[:MAX_VALUES]
    limit = STATE_WIDTH // len(shown)
    lines += [f"because {each.clause(MAX_VALUE)}" for each in reasons if not each.is_singled_out]
    for name, text in shown:
        lines.append(f"{name} = {abridged(text, limit, item_rank(earlier(name), reasons))}")
    if others := len(violation.values) - len(shown):
        lines.append(f"and {plural(others, 'more value')}")
    return [*lines, f"({SHORTENED})"]


def readable_values(violation: Violation, states: Sequence[Mapping[str, Any]]) -> Values:
    """Return the violation's values, with each node of `states` rewritten in readable form."""
    values = []
    for name, text in violation.values:
        nodes = [
            node
            for state in reversed(states)
            for key, node in state.items()
            if key == name or isinstance(node, Snapshot)
        ]
        values.append((name, next((readable(n) for n in nodes if stable_str(n) == text), text)))
    return tuple(values)
