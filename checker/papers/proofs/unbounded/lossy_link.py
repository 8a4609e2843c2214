"""Prove that go-back-N (`spec/repaired/frames.py`) turns a lossy radio into a FIFO queue.

This follows one direction of one link, from the moment at which it comes up with nothing on the
air. A message is named by its position among the messages sent: 1, 2, 3 and so on. The *queue*
holds the messages that were sent and not yet accepted. It is the channel of the abstract protocol.

The radio may deliver any frame or acknowledgement up to the highest that was ever transmitted, at
any time and any number of times. It need not deliver any. That covers loss, repetition and
reordering. The timer may fire at any time too.

The steps are plain Python. Z3 gets them as formulas, and `link_check.py` compares the real nodes
with them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import NamedTuple

from .obligations import Obligation
from .terms import formula, symbols


class Link(NamedTuple):
    """The numbers of one direction of a link. The defaults are those of a new link."""

    first: int = 1  # the sender keeps the messages from this number
    end: int = 1  # up to, but without, this one
    expected: int = 1  # the receiver has accepted the messages before this number
    top_frame: int = 0  # no frame on the air has a higher number,
    top_ack: int = 0  # and no acknowledgement


class Outcome(NamedTuple):
    """What one end of a link does in a step."""

    link: Link  # `after` adds what the step transmits
    start: int = 0  # it transmits the frames from this number
    stop: int = 0  # up to, but without, this one
    ack: int = 0  # the acknowledgement that it transmits, or 0
    accepts: bool = False  # whether it passes the received message to the protocol

    def after(self) -> Link:
        s = self.link
        top_frame = max(s.top_frame, self.stop - 1)
        return s._replace(top_frame=top_frame, top_ack=max(s.top_ack, self.ack))


# ---- steps; n is the number of what arrives, if anything does ------------------------------------


def send(s: Link, n: int) -> Outcome:
    return Outcome(s._replace(end=s.end + 1), s.end, s.end + 1)


def receive_frame(s: Link, n: int) -> Outcome:
    if n != s.expected:
        return Outcome(s, ack=s.expected)
    return Outcome(s._replace(expected=n + 1), ack=n + 1, accepts=True)


def receive_ack(s: Link, n: int) -> Outcome:
    return Outcome(s._replace(first=max(s.first, n)))


def time_out(s: Link, n: int) -> Outcome:
    return Outcome(s, s.first, s.end)


def has_timer(s: Link) -> bool:
    return s.first < s.end


LinkStep = Callable[[Link, int], Outcome]
GUARDS: dict[LinkStep, Callable[[Link, int], bool]] = {
    send: lambda s, n: True,
    receive_frame: lambda s, n: 1 <= n <= s.top_frame,
    receive_ack: lambda s, n: 1 <= n <= s.top_ack,
    time_out: lambda s, n: has_timer(s),
}

# ---- claims --------------------------------------------------------------------------------------


def invariant(s: Link) -> bool:
    """Return whether the sender keeps the whole queue, and all on the air is from this link.

    So a sender whose link fails gets back every message that did not arrive, and perhaps others.
    """
    return 1 <= s.first <= s.expected <= s.end and s.top_frame < s.end and s.top_ack <= s.expected


def work(s: Link) -> int:
    """Count the messages that have yet to be accepted, and those yet to be acknowledged."""
    return (s.end - s.expected) + (s.end - s.first)


def preserves_the_invariant(step: LinkStep, s: Link, n: int) -> bool:
    return invariant(step(s, n).after())


def acts_as_a_queue(step: LinkStep, s: Link, n: int) -> bool:
    """Return whether only `send` adds a message, and only the head leaves, by being accepted."""
    outcome = step(s, n)
    if outcome.accepts and not n == s.expected < s.end:
        return False
    t = outcome.link
    return t.end == s.end + (step is send) and t.expected == s.expected + outcome.accepts


def adds_no_work(step: LinkStep, s: Link, n: int) -> bool:
    return step is send or 0 <= work(step(s, n).link) <= work(s)


def round_trip_helps(s: Link) -> bool:
    """Return whether the timer repeats a frame that lowers the work, at once or by its answer.

    That frame is the head of the queue or, if the queue is empty, the oldest that the sender keeps.
    It is repeated until the work falls. So if whatever is repeated forever gets through, each
    message is accepted, and the link falls silent once nothing more is sent.
    """
    n = s.expected if s.expected < s.end else s.first
    repeated = time_out(s, 0)
    answer = receive_frame(s, n)
    is_repeated = has_timer(s) and repeated.start <= n < repeated.stop
    return is_repeated and work(receive_ack(answer.link, answer.ack).link) < work(s)


def lossy_link() -> Iterator[Obligation]:
    """Yield the obligations that the link is a queue, and that it empties."""
    s = Link(*symbols(Link._fields, "link"))
    (n,) = symbols("n", "link")
    yield Obligation("a new link meets its invariant", [], formula(invariant, Link()))
    holds = formula(invariant, s)
    for step, guard in GUARDS.items():
        for claim in preserves_the_invariant, acts_as_a_queue, adds_no_work:
            name = f"{step.__name__} {claim.__name__}".replace("_", " ")
            yield Obligation(name, [holds, formula(guard, s, n)], formula(claim, step, s, n))
    is_busy = formula(lambda: work(s) > 0)
    yield Obligation("a round trip helps", [holds, is_busy], formula(round_trip_helps, s))
    is_idle = formula(lambda: work(s) == 0)
    yield Obligation("an idle link is silent", [holds, is_idle], formula(lambda: not has_timer(s)))
