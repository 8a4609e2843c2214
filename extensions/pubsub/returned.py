"""Find where a counterexample of a bundled protocol depends on our default `return-to=table`.

That default keeps a returned PUB for the subscribers now routed over the failed link, and not for
those that it was sent for. If a route has changed meanwhile, it drops a copy or adds one. TR19 §5
does neither, so such a counterexample must not pass for a bug of the papers.
"""

from __future__ import annotations

from collections.abc import Iterator
from types import FrameType
from typing import Any

from roamcheck.checker.counterexamples.clues.fates import End, fates_in_node
from roamcheck.checker.counterexamples.clues.investigation import Investigation, Subject
from roamcheck.checker.counterexamples.clues.recording import record_node
from roamcheck.checker.counterexamples.traces.tracking import TrackedMessage
from roamcheck.spec.algorithms.returns import concerned
from roamcheck.spec.messages import Pub


def changed_copies(case: Investigation, subject: Subject) -> Iterator[tuple[int, str, str]]:
    """Yield the step, the broker and a clause for each drop of a missing subject.

    If the subject arrives twice or out of order, yield them for each added copy instead.
    """
    s = subject.subscriber
    copies = [m for m in case.messages if case.carries(m.payload)]
    for m in copies:
        b = m.sender
        for number, (broker, y, pub, rules) in table_lookups(case, m):
            is_kept = s in concerned(broker, y, pub, rules)
            # With matching=first-broker, a PUB is only for the subscribers that it lists.
            is_listed = s in (pub.matched or [s])
            was_meant = is_listed and s in concerned(case.node(b, m.sent_at).own, y, pub, rules)
            # A variant or subclass may still store or resend what `concerned` has left out.
            is_gone = any(f[:2] == (End.LOST, number) for f in fates_in_node(case, b, copies))
            is_sent_on = any(each.sender == b and each.sent_at >= number for each in copies)
            if subject.is_missing and was_meant and not is_kept and is_gone:
                yield number, b, f"{b} gets the event back, and drops it for {s}"
            elif not subject.is_missing and is_kept and not was_meant and is_sent_on:
                yield number, b, f"{b} gets back a copy for others, and keeps it for {s}"


def table_lookups(case: Investigation, m: TrackedMessage) -> Iterator[tuple[int, tuple[Any, ...]]]:
    """Yield the step and the arguments with which `concerned` looks up the returned PUB `m`.

    The step is run again, since a variant may bring its own handlers or readings.
    """

    def source_of(frame: FrameType) -> Any:
        # Compare places, since a variant has its own copy of each algorithm.
        path = frame.f_code.co_filename
        is_meant = (path, frame.f_code.co_name) == (concerned.__code__.co_filename, "concerned")
        return case.file(path) if is_meant else None

    # With `kinds=reconnect`, the protocol gets a message back only in a later `hear_of_end`.
    for step in case.trace.steps[m.returned_at - 1 :] if m.returned_at else ():
        if step.number == m.returned_at or step.action == "hear_of_end":
            for statement in record_node(step, m.sender, source_of).statements:
                _, y, message, rules = statement.handler_arguments
                if y == m.receiver and isinstance(message, Pub) and case.carries(message):
                    if rules.readings.return_to == "table":
                        yield step.number, statement.handler_arguments
                    return
