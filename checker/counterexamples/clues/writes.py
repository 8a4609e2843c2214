"""Explain a counterexample by the last write to the data that the violated property read.

Further clues go back from there, to the earlier writes and sends that led to that write.
"""

from __future__ import annotations

import ast
from collections import Counter
from collections.abc import Iterator, Sequence
from functools import partial
from itertools import takewhile
from operator import is_not
from typing import Any, NamedTuple

from roamcheck.checker.counterexamples.traces import fates
from roamcheck.checker.counterexamples.traces.tracking import TrackedMessage
from roamcheck.checker.verdicts.ending import Clue
from roamcheck.nodes.snapshot import unpack
from roamcheck.nodes.support.inspection import contents_of, is_a

from .fates import senders
from .investigation import Investigation
from .recording import Statement
from .source import conditions, header
from .values import ABSENT, Path, brief, comparable, differ, is_container, narrowed, value_at
lazy from .reads import Read

MAX_READS = 40
MAX_RERUNS = 30  # the most steps that are rerun in search of one kind of statement


class Write(NamedTuple):
    step: int
    node: str
    path: Path
    old: Any
    new: Any
    choice: tuple[Statement, ...] = ()  # if the value stays the same; see `repeated_choice`


def last_writes(case: Investigation, reads: Sequence[Read], end: int) -> Iterator[Write]:
    """Yield the last change to each (node, path) in `reads` up to step `end`, the latest first.

    If `min` or `max` has since chosen the same value again, the last such choice is yielded too.
    """
    pending = [*reads[:MAX_READS]]
    chosen: set[Read] = set()
    rerun: set[int] = set()
    for number in range(end, 0, -1):
        choices = []
        for node, path in [each for each in pending if case.changes(each[0], number)]:
            old, new = (value_at(case.node(node, k), path) for k in (number - 1, number))
            if differ(old, new):
                if not case.is_relevant_write(number, node, path):
                    continue
                pending.remove((node, path))
                yield Write(number, node, *narrowed(path, old, new))
            elif new is not ABSENT and (node, path) not in chosen and len(rerun) < MAX_RERUNS:
                rerun.add(number)
                if choice := repeated_choice(case.record(number, node).statements, path):
                    chosen.add((node, path))
                    choices.append(Write(number, node, path, old, new, choice))
        yield from choices  # a real change in the same step says more


def repeated_choice(statements: Sequence[Statement], path: Path) -> tuple[Statement, ...]:
    """Return the statements that call `min` or `max` and assign the value to `path`, if any."""
    assignments = [s for s in statements if any(path[: len(t)] == t for t in s.targets)]
    for source in assignments[-1].sources() if assignments else ():
        for node in (inner for each in header(source.tree) for inner in ast.walk(each)):
            if isinstance(node, ast.Call) and ast.unparse(node.func) in ("min", "max"):
                return (*dict.fromkeys([source, assignments[-1]]),)
    return ()


def write_clue(case: Investigation, write: Write) -> Clue:
    place = f"{write.node}{''.join(write.path)}"
    if write.choice:
        lines = tuple(case.cite(each, shows_operands=True) for each in write.choice)
        text = f"{place} is assigned again, and stays {brief(write.new)}"
        return Clue("write", write.step, text, lines)
    own_text = case.write_text(write.step, write.node, write.path)
    text = own_text or f"{place} {change_text(write.old, write.new)}"
    statements = writers(case, write)
    if not statements:  # as when a restart resets the node
        text += f", as {case.presenter.headline(case.step(write.step))}"
    return Clue("write", write.step, text, case.cite_with_guard(statements))


def writers(case: Investigation, write: Write) -> list[Statement]:
    if write.choice:
        return [*write.choice]
    record = case.record(write.step, write.node)
    node = case.node(write.node, write.step)
    return record.writers(write.path, node, lambda value: not differ(value, write.new))[-1:]


def change_text(old: Any, new: Any) -> str:
    if new is ABSENT:
        return f"is removed (it was {brief(old)})"
    if old is ABSENT:
        return f"is set to {brief(new)}"
    before, after = brief(old), brief(new)
    if is_container(old) and is_container(new) and "…" in before + after:
        changes = [("loses", surplus(old, new)), ("gains", surplus(new, old))]
        texts = [
            f"{verb} {brief(items[0] if len(items) == 1 else items)}"
            for verb, items in changes
            if items
        ]
        return f"{' and '.join(texts) or 'changes its order'} (length {len(old):,} → {len(new):,})"
    return f"changes from {before} to {after}"


def surplus(container: Any, other: Any) -> list[Any]:
    """Return the items of one container that the other lacks. A dict's are (key, value) pairs."""
    remaining = Counter(map(comparable, contents_of(other)))
    items = []
    for item in contents_of(container):
        remaining[comparable(item)] -= 1
        if remaining[comparable(item)] < 0:
            items.append(item)
    return sorted(items, key=brief) if is_a(container, set | frozenset) else items


def earlier_write(
    case: Investigation, number: int, node: str, statements: Sequence[Statement]
) -> Clue | None:
    """Return a clue about where `statements` got their data, or None.

    The clue shows the last write to that data before step `number`. The data includes what the
    conditions around the statements read.
    """
    guards = filter(None, map(case.guard, statements))
    readers = [*guards, *statements]
    readers += [source for each in readers for source in (*each.inputs, each.result) if source]
    paths: list[Path | None] = []
    for reader in readers:
        # Skip data that this step assigned before it was read: its older value was not used.
        before = takewhile(partial(is_not, reader), case.record(number, node).statements)
        assigned = {path for each in before for path in each.targets}
        paths += (each.path for each in reader.operands if each.path not in assigned)
    reads = [*dict.fromkeys((node, path) for path in paths if path)]
    # Skip writes without a source line: those are a library base class's updates of its links.
    writes = (each for each in last_writes(case, reads, number - 1) if writers(case, each))
    return next((write_clue(case, each) for each in writes), None)


def erasure_clues(case: Investigation) -> Iterator[Clue]:
    """Yield a clue for each test of data that a restart has changed, the latest restart first."""
    restarts = [(s.number, e[0]) for s in case.trace.steps for e in s.events if e[1] == "restart"]
    for restart, node in reversed(restarts):
        later = [k for k in range(restart + 1, case.trace.length + 1) if node in case.callers(k)]
        ran = ((k, s) for k in later[:MAX_RERUNS] for s in case.record(k, node).statements)
        tests = ((k, s) for k, s in ran if any(map(case.is_informative, conditions(s.tree))))
        for number, test in tests:
            for path, value in ((each.path, each.value) for each in test.operands if each.path):
                old, new = (value_at(case.node(node, k), path) for k in (restart - 1, restart))
                # A container still lacks its old items after others are added. Any other value
                # must still be the one that the restart left.
                is_left = is_container(new) or new is ABSENT or value == brief(new)
                if is_left and differ(old, new):
                    change = f"{node}{''.join(path)} {change_text(old, new)}"
                    text = f"{change}, as {node} restarts after a crash; step {number} tests it"
                    yield Clue("write", restart, text, tuple(case.cite_test(test)))


def received_in(case: Investigation, number: int) -> TrackedMessage | None:
    """Return the message that a step takes off a link, unless it was there from the start."""
    taken = (m for m in case.messages if m.ended_at == number and m.fate == fates.DELIVERED)
    return next((m for m in taken if m.sent_at), None)


def origin(case: Investigation, number: int) -> TrackedMessage | None:
    """Return the message that a step receives, traced back through the nodes that forwarded it."""
    message = received_in(case, number)
    while message is not None and (earlier := received_in(case, message.sent_at)) is not None:
        is_same = not differ(unpack(earlier.content), unpack(message.content))
        is_event = case.carries(earlier.payload) and case.carries(message.payload)
        # A node that tests something before it sends an equal message has made a decision.
        is_passed_on = is_event or (is_same and not any(map(case.guard, senders(case, message))))
        # Stop at a hop that sends the message back, or sends several copies: it may be at fault.
        copies = sum(
            m.sent_at == message.sent_at and case.carries(m.payload) for m in case.messages
        )
        if not is_passed_on or copies > 1 or earlier.sender == message.receiver:
            break
        message = earlier
    return message


def send_clue(case: Investigation, m: TrackedMessage) -> Clue:
    text = f"{m.sender} sends {case.message_text(m)} to {m.receiver}"
    if m.fate == fates.DELIVERED:
        text += f", which gets it in step {m.ended_at}"
    return Clue("send", m.sent_at, text, case.cite_with_guard(senders(case, m)))
