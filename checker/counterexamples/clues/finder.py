"""Choose up to three clues, which are short hints at the cause of a counterexample.

A clue names a step and cites source lines. It may show a lost message, the last write to the data
that the property read, or an *experiment*: a condition whose other outcome avoids the violation.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import islice
from typing import TypeVar

from roamcheck.checker.counterexamples.traces.trace import Trace
from roamcheck.checker.counterexamples.wording.closing import clue_lines
from roamcheck.checker.support.output import HandlerOutput
from roamcheck.checker.verdicts.ending import Clue
from roamcheck.model.interface import PropertyKind

from .experiments import Experiments
from .fates import event_fates, fate_clue, ignored_message_clue, lost_message_clue, senders
from .investigation import Investigation
from .reads import Read, property_reads
from .reruns import Replica, with_replica
from .writes import (
    earlier_write,
    erasure_clues,
    last_writes,
    origin,
    send_clue,
    write_clue,
    writers,
)

T = TypeVar("T")
MAX_CLUES = 3
MAX_ROWS = 14  # at 80 columns; leaves room on one screen for the verdict and its assumptions
KINDS = ("route", "fate", "write", "send", "experiment")  # in the order in which they are shown


def find_clues(trace: Trace, investigate: Callable[[], Investigation]) -> tuple[Clue, ...]:
    """Return the clues of a counterexample. A clue that cannot be computed is left out."""
    with suppress(Exception), HandlerOutput().diverted(runs_own_handlers=True):
        with trace.system.imports():
            case = investigate()
            reads = attempt(lambda: property_reads(case))
            leading = attempt(case.leading_clues)
            of_event = attempt(lambda: event_clues(case))
            causes = attempt(lambda: causal_clues(case, reads))
            erased = attempt(lambda: islice(erasure_clues(case), 1))
        known = [*leading, *of_event, *causes]
        lost, experiments = rerun_clues(case, reads, known)
        with trace.system.imports():
            ignored = attempt(lambda: ignored_clues(case, reads))
        best = [*leading, *of_event[:1], *lost, *causes[:1]]
        best += [each for each in erased if each.step not in {clue.step for clue in best}]
        others = [*best[2:], *of_event[1:], *causes[1:], *ignored]
        # Rank an experiment third, since no other clue can reveal missing code. It loses that rank
        # if another clue already cites the same condition, unless it confirms the best clue. An
        # experiment in the last step confirms nothing, since it may only omit the violating write.
        is_confirmable = bool(best) and best[0].step < trace.length
        rivals = [*(best[1:] if is_confirmable else best), *others[:2]]
        cited = {(each.step, line) for each in rivals for line in each.lines}
        news = [each for each in experiments if (each.step, each.lines[0]) not in cited]
        return chosen([*best[:2], *news, *others, *experiments])
    return ()


def attempt(find: Callable[[], Iterable[T | None]]) -> list[T]:
    """Return what `find` yields before any exception, so that a bug here cannot hide the trace."""
    found = []
    with suppress(Exception):
        for each in find():
            found += [] if each is None else [each]
    return found


def chosen(candidates: Sequence[Clue]) -> tuple[Clue, ...]:
    """Return the first candidates that fit in MAX_ROWS, skipping any that cite nothing new."""
    clues: list[Clue] = []
    for clue in candidates:
        same_step = [line for each in clues if each.step == clue.step for line in each.lines]
        is_repeat = bool(same_step) and {*clue.lines} <= {*same_step} and clue.kind != "experiment"
        rows = len([*clue_lines([*clues, clue], width=80)])
        if len(clues) < MAX_CLUES and rows <= MAX_ROWS and not is_repeat and clue not in clues:
            clues.append(clue)
    # If the best clue is a send, such as that of an event that overtakes, it stays first.
    first = [clue for clue in clues[:1] if clue.kind == "send"]
    return (*first, *sorted(clues[len(first) :], key=lambda clue: KINDS.index(clue.kind)))


def event_clues(case: Investigation) -> Iterator[Clue | None]:
    if case.subject is not None and case.subject.is_missing:
        fates = event_fates(case)[:2]
        yield from (fate_clue(case, fate) for fate in fates)
        for fate in fates:
            statements = [] if fate.path or fate.message else case.inaction(fate.step, fate.node)
            yield earlier_write(case, fate.step, fate.node, statements)


def ignored_clues(case: Investigation, reads: Sequence[Read]) -> Iterator[Clue | None]:
    """If the violation is that something never happens, yield a clue about an ignored message."""
    if case.trace.is_hang:
        nodes = {node for node, _ in reads}
        subscriber = case.subject and case.subject.subscriber
        yield ignored_message_clue(case, lambda m: m.receiver in nodes or m.sender == subscriber)


def causal_clues(case: Investigation, reads: Sequence[Read]) -> Iterator[Clue | None]:
    """Yield clues that trace the violation back to its cause.

    They start at the last write to the data in `reads`, or at the last step if there is none. They
    go back to earlier writes and a send. For an endless loop, they cite the loop's sends. For an
    event that is out of order, they cite the sends of the event that overtakes and of the late one.
    """
    trace = case.trace
    number = trace.length
    kind = case.trace.prop.kind if case.trace.prop else PropertyKind.EVERY_STATE
    if not number or not case.can_rerun:
        return
    if trace.loop_start is not None and kind in (PropertyKind.TERMINATION, PropertyKind.RUN):
        cycle = [m for m in case.messages if m.sent_at > trace.loop_start]
        yield from (send_clue(case, m) for m in cycle[:2])
        return
    if (early := case.overtaking()) is not None:
        yield send_clue(case, early)
        late = [m for m in case.messages if m.sender == early.sender and case.carries(m.payload)]
        yield from [send_clue(case, m) for m in late if m.receiver == early.receiver][-1:]
        yield earlier_write(case, early.sent_at, early.sender, senders(case, early))
        return
    writes = [*islice(last_writes(case, reads, number), 2)]
    if writes:
        yield write_clue(case, writes[0])
        number = writes[0].step
        node = writes[0].node
        statements = writers(case, writes[0])
    elif kind is PropertyKind.EVERY_STATE and case.callers(number):
        node = case.callers(number)[-1]
        statements = case.record(number, node).statements[-1:]
    else:
        return
    yield earlier_write(case, number, node, statements)
    if (message := origin(case, number)) is not None:
        yield send_clue(case, message)
        yield earlier_write(case, message.sent_at, message.sender, senders(case, message))
    yield from (write_clue(case, write) for write in writes[1:])


def rerun_clues(
    case: Investigation, reads: Sequence[Read], known: Sequence[Clue]
) -> tuple[list[Clue], list[Clue]]:
    """Rerun the trace with changes. Return (clues on a lost message, clues from experiments)."""
    lost: list[Clue] = []
    passing: list[Clue] = []
    nodes = {node for node, _ in reads}
    # If events reach the subscriber out of order, a test forced there could only drop one of them.
    innocent = case.subject.subscriber if case.subject and case.overtaking() else None

    def use(replica: Replica) -> None:
        experiments = Experiments(replica, reads)
        lost.extend(attempt(lambda: [lost_message_clue(case, nodes, experiments.has_bearing)]))
        count = 1 if any(clue.lines for clue in (*known, *lost)) else 2
        steps = [clue.step for clue in known[:2]]
        found = attempt(lambda: experiments.best(steps))
        passing.extend([each for each in found if innocent not in case.callers(each.step)][:count])

    if with_replica(case, use):
        return lost, passing
    with case.trace.system.imports():
        return attempt(lambda: [lost_message_clue(case, nodes, lambda _: None)]), []
