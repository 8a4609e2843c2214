"""Turn the short stored cause of a failure into a sentence for the user.

For example, "converged after link-down" sounds like a success, so it is shown as "converged is
violated after a link failure". This module has to parse the stored text: its format is fixed by
earlier releases, and the `report` command has no other data.
"""

from __future__ import annotations

from roamcheck.checker.verdicts.failures import NO_EXCEPTION

REMOVED_BY = "removed by "
WITHOUT_MOVES = " in a network that does not change"
# A noun for each kind of move. Clauses would suggest an order, but a cause is an unordered set.
MOVES = {
    "link-down": "a link failure",
    "link-up": "a link coming up",
    "walk": "a change of neighbours",
    "client-move": "a client's move",
    "announced-move": "a client's announced move",
    "migrate": "a broker's migration",
    "subscribe": "a subscription",
    "unsubscribe": "an unsubscription",
    "crash": "a crash",
    "crash-durable": "a crash that keeps a broker's state",
    "crash-volatile": "a crash that loses a broker's state",
    "restart": "a restart",
    "tell": "an input",
    "act": "a node's action",
    "partition": "a partition",
    "heal": "the healing of a partition",
    "disconnect": "a broken connection",
    "timeout too early": "an early timeout",
    "deliver again later": "a duplicated message",
    "lose": "a lost message",
    "duplicate": "a duplicated message",
}
# For each reading (a choice of how to interpret a paper), the part of the pseudocode concerned.
TOPICS = {
    "queue": "queueing of events",
    "flush": "loop that empties a queue",
    "mig-stop": "rule for where MIG stops",
    "stale-mig": "handling of an outdated MIG",
    "guard-hop": "test of freshness",
    "hop-test": "hop test",
    "newer-child": "handling of a newer timestamp in BMIG",
    "old-set": "choice of subscribers behind the old parent",
    "split-horizon": "sending of BSUB to the next hop",
    "return-to": "choice of recipients for a returned event",
    "on-return": "queueing of a returned event",
}


def cause_sentence(stored: str, name: str, is_suspected: bool) -> str:
    """Reword the `Cause.text` of a failure of the property `name`."""
    if stored.endswith(WITHOUT_MOVES):
        subject = stored.removesuffix(WITHOUT_MOVES)
        occasion = WITHOUT_MOVES
    elif " after " in stored:
        subject, _, kinds = stored.rpartition(" after ")
        *others, last = dict.fromkeys(MOVES.get(kind, kind) for kind in kinds.split(" and "))
        occasion = f" after {', '.join(others)} and {last}" if others else f" after {last}"
    else:
        return stored
    if name.startswith(NO_EXCEPTION):
        # For a user's network, `subject` is only the exception's class. For a scenario, it already
        # begins with "a handler raises".
        return f"a handler raises {subject.removeprefix('a handler raises ')}{occasion}"
    return f"{subject} {'may be' if is_suspected else 'is'} violated{occasion}"
