"""Translate the texts that result files store into clearer wording for the user.

The text of a property's violation, and the names of the values that it reports, are saved in traces
and compared on replay. So they cannot change, and are translated here for display only.
"""

import re
from typing import Protocol

from roamcheck.checker.support.facts import Fact
from roamcheck.model.network import TERMINATES
from roamcheck.nodes.support.quoting import printable
from roamcheck.nodes.violation import Violation

LATENESS = "time past the deadline"  # the stored name of the value that is shown as "overdue"
_DISPLAY_TEXTS = {
    "a run goes on for ever": "the execution never terminates",
    "the run ends here": "the execution ends here",
    "it has not come to rest": "the execution was cut off before it became quiescent",
    "beyond the bound": "outside the state constraint",
    "the condition arises": "the condition is reached",
    "something is owed": "a delivery is outstanding",
    "every event owed has arrived": "every expected event has arrived",
    "next hops never lead round": "next hops never form a cycle",
    "next hops stay as they are from some point on": "next hops eventually stop changing",
    "all who can hear of each other follow the best of them": (
        "all connected nodes follow the best leader among them"
    ),
    "what arrives was published": "every received event was published",
    "what arrives matches a filter that was asked for": (
        "every received event matches a subscribed filter"
    ),
    "what was missed and is not wanted does not arrive": (
        "a missed event that is no longer wanted is not delivered"
    ),
    "whom the first broker names are those whom the table matches": (
        "the first broker addresses exactly the subscribers that its table matches"
    ),
    "one end of each link points over it, or one reversal is on its way": (
        "one end of each link points over it, or one reversal is in flight"
    ),
}
# Stored phrases and their display forms. No display form contains a stored phrase, so translating a
# line twice does no harm.
_HEADING_PHRASES = {
    "(MFTR Algorithms 1–4)": "(our repair)",
    "), readings printed but ": "), the pseudocode as printed, except for ",
    "), readings printed": "), the pseudocode as printed",
    "), readings amended": "), with our fixes (amended is our protocol)",
    "up to as many subscribers": "no more subscribers than brokers",
    "events on a failed link return ": "events on a failed link go back to their sender ",
    "named after a neighbour never fires early": (
        "named after a neighbour waits until no message is in flight between the two"
    ),
    "no return before the old connection's end is noticed (no reconnect)": (
        "a client returns to a broker only once its departure is noticed (no reconnect move)"
    ),
    "after the last disturbance, for eventually_always": (
        "after the last disturbance, for properties in eventually_always"
    ),
}
# The stored name "printed" means "as in the paper's pseudocode". Our repaired protocol,
# mft-pubsub-r, and a user's variant ("BASE+NAME") are in no paper, so they show "default".
_UNPUBLISHED = re.compile(r"(protocol )?(mft-pubsub-r |[\w-]+\+)")
_UNPUBLISHED_PHRASES = {
    "), readings printed but ": "), with the default readings, except for ",
    "), readings printed": "), with the default readings",
    "), readings amended": "), with the amended readings",
}
MAX_CYCLE_LENGTH = 64


class HasStoredNames(Protocol):
    def stored_name(self, name: str) -> str: ...


def display_text(stored: str) -> str:
    """Return the display form of a stored violation text. User-defined texts are unchanged."""
    if loop := re.fullmatch(r"the way to (\S+) leads round: (.*)", stored):  # from spec/aodv.py
        return loop.expand(r"the route to \1 has a loop: \2")
    return _DISPLAY_TEXTS.get(stored, stored)


def display_heading(line: str) -> str:
    """Return a line of a result's heading, with its terse stored phrases spelled out."""
    if isinstance(line, Fact):
        text = display_heading(str(line.text))
        return line.reworded(line.label, text, display_heading(str(line)))
    phrases = _HEADING_PHRASES | (_UNPUBLISHED_PHRASES if _UNPUBLISHED.match(line) else {})
    for stored, shown in phrases.items():
        line = line.replace(stored, shown)
    return line


def display_name(name: str, system: HasStoredNames) -> str:
    """Return the name under which the user knows a property.

    Stored files have an older name for the property that `terminates=True` adds.
    """
    return TERMINATES if name == system.stored_name(TERMINATES) else printable(name)


def display_slot(name: str) -> str:
    """Return a name without enclosing brackets: "(links of a)" loses them, "Paris (7)" does not."""
    return name[1:-1] if name.startswith("(") and name.endswith(")") else name


def display_violation(violation: Violation) -> Violation:
    """Return a copy of the violation for display. Never store it or compare it."""
    values = tuple(
        ("overdue" if name == LATENESS else name, text) for name, text in violation.values
    )
    # Rename "turn" only in built-in violations, since a user's node may have that name.
    if violation.conjunct in _DISPLAY_TEXTS:
        # The value "turn" of a built-in violation lists the steps of a cycle.
        values = tuple(
            ("cycle", shorten_cycle(merge_ticks(text))) if name == "turn" else (name, text)
            for name, text in values
        )
    return Violation(display_text(violation.conjunct), values)


def shorten_cycle(cycle: str) -> str:
    """Cut the text of a cycle's steps after those that fit on a line. The trace shows all steps."""
    if len(cycle) <= MAX_CYCLE_LENGTH:
        return cycle
    end = max(cycle.rfind("), ", 0, MAX_CYCLE_LENGTH - 1), cycle.find("), "))
    return cycle if end < 0 else f"{cycle[:end]}), …"


def merge_ticks(cycle: str) -> str:
    """Shorten consecutive ticks in a list of steps to "3 × tick(0.1)"."""
    return re.sub(
        r"\b(tick\([\d.e+-]+\))(?:, \1)+", lambda run: f"{run[0].count(run[1])} × {run[1]}", cycle
    )
