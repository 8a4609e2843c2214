"""Translate the texts that releases up to 0.15 stored in traces and sweeps into today's."""

from __future__ import annotations

import re

from roamcheck.checker.counterexamples.wording.display import LATENESS
from roamcheck.checker.support.facts import Fact
from roamcheck.nodes.violation import Violation

# The former text of each built-in violation, and today's.
TEXTS = {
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
# Former phrases of a heading, and today's. None of today's contains a former one, so translating a
# line twice does no harm.
PHRASES = {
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
# The name "printed" means "as in the paper's pseudocode". Our repaired protocol,
# mft-pubsub-r, and a user's variant ("BASE+NAME") are in no paper, so they show "default".
UNPUBLISHED = re.compile(r"(protocol )?(mft-pubsub-r |[\w-]+\+)")
UNPUBLISHED_PHRASES = {
    "), readings printed but ": "), with the default readings, except for ",
    "), readings printed": "), with the default readings",
    "), readings amended": "), with the amended readings",
}


def current_text(stored: str) -> str:
    """Return today's form of a violation's text. A user's own text is unchanged."""
    if loop := re.fullmatch(r"the way to (\S+) leads round: (.*)", stored):  # from spec/aodv.py
        return loop.expand(r"the route to \1 has a loop: \2")
    return TEXTS.get(stored, stored)


def current_violation(stored: Violation) -> Violation:
    """Return a violation with today's text, and today's names for its values."""
    names = {"time past the deadline": LATENESS}
    if stored.conjunct in TEXTS:  # elsewhere, "turn" may be the name of a user's node
        names["turn"] = "cycle"
    values = tuple((names.get(name, name), text) for name, text in stored.values)
    return Violation(current_text(stored.conjunct), values)


def current_heading(line: str) -> str:
    """Return a stored line of a result's heading in today's words."""
    if isinstance(line, Fact):
        text = current_heading(str(line.text))
        return line.reworded(line.label, text, current_heading(str(line)))
    phrases = PHRASES | (UNPUBLISHED_PHRASES if UNPUBLISHED.match(line) else {})
    for former, current in phrases.items():
        line = line.replace(former, current)
    return line
