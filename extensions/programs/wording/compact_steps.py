"""Shorten the printed steps of a counterexample that `--deviations` (delays and faults) has found.

A service takes dozens of steps before it fails, and any of them may be a part of the race. So each
step stays, but loses the lines that are redundant or concern only a library:

* A message is normally shown only where it arrives. Its sending is shown too if it never arrives,
  or is the first from its line of code.
* The sending is also shown if the message may get stale. That means a delay, a fault, passing time
  or a change of the user's data while it is in flight.
* A task is mentioned only when it reaches another line of the user's code.
* A delivery normally omits its connection's name if the two nodes have no other connection.
* Consecutive executor jobs of one program share a headline.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby

from roamcheck.checker.counterexamples.presenter.tcp_text import connection_suffix, step_end
from roamcheck.checker.counterexamples.traces.fates import DELIVERED
from roamcheck.checker.counterexamples.traces.links import LinkSlots
from roamcheck.checker.counterexamples.traces.printing import Fold
from roamcheck.checker.counterexamples.traces.trace import Trace, TraceStep
from roamcheck.checker.counterexamples.traces.tracking import TrackedMessage, track_messages
from roamcheck.checker.counterexamples.wording.changes import SourceLine
from roamcheck.checker.verdicts.failures import INDENT

from .folding import kept_steps, library_moves
from .natural_steps import changes_data, is_job, jobs_text


class CompactSteps:
    def __init__(self, trace: Trace) -> None:
        self.trace = trace
        self.kept = kept_steps(trace)
        # The numbers of the steps that are deviations, faults, moves or the passing of time.
        self.turning_points = {
            *(number for each in trace.deviation_texts for number in each.steps),
            *(step.number for step in trace.steps if not step.step.kind.is_node_step),
        }
        self.writes = {step.number for step in trace.steps if changes_data(step)}
        # For each step, the messages that it sends, loses or cuts off.
        self.traffic: dict[int, list[TrackedMessage]] = defaultdict(list)
        for message in track_messages(trace.model, trace.vectors[0], trace.steps, lambda _: False):
            self.traffic[message.sent_at].append(message)
            if message.ended_at is not None and message.fate != DELIVERED:
                self.traffic[message.ended_at].append(message)
        self.sources: set[tuple[str, SourceLine]] = set()  # each sender, with a line that has sent

    def lines(self, full: Sequence[Iterable[str]], folds: Sequence[Fold]) -> Iterator[list[str]]:
        """Yield the shortened lines of each of `trace.merged_steps`, given its `full` lines."""
        folded = {number for fold in folds for number in fold.steps}

        def job_owner(step: TraceStep) -> str | None:
            is_free = step.number not in self.kept and step.number not in folded
            return step.arguments["node"] if is_free and is_job(step) else None

        rows = zip(self.trace.merged_steps, full, strict=True)
        for owner, group in groupby(rows, lambda row: job_owner(row[0])):
            run, texts = zip(*group, strict=True)
            short = [
                [] if step.number in folded else self.shortened(step, lines)
                for step, lines in zip(run, texts, strict=True)
            ]
            if owner is None or len(run) == 1:
                yield from short
            else:
                yield from ([] for _ in run[1:])
                changes = (line for lines in short for line in lines[1:])
                yield [f"{run[-1].label:>4}  {jobs_text(run)}", *changes]

    def shortened(self, step: TraceStep, lines: Iterable[str]) -> list[str]:
        """Return a step's headline and its informative lines. Call this in the order of the trace.

        `lines` is the step's full text, which is computed only as far as it is read.
        """
        if step.error is not None or not step.count:
            return [*lines]
        headline = next(iter(lines))
        if is_on_sole_connection(step):
            headline = headline.removesuffix(connection_suffix(step, step.presenter))
        internal = {*library_moves(step)}
        are_prompt = all(map(self.is_prompt, self.traffic[step.number]))
        short = [headline]
        for change in step.displayed_changes:
            if change.sent is not None:
                sources = {(change.sent[0], line) for line in change.lines}
                is_news = not are_prompt or not sources <= self.sources
                self.sources |= sources
            else:
                is_news = change not in internal
            if is_news:
                short.append(f"{INDENT}{change}")
        return short

    def is_prompt(self, message: TrackedMessage) -> bool:
        """Return whether a message arrives too soon to get stale, so its send may be hidden."""
        if message.fate != DELIVERED or message.ended_at is None:
            return False
        on_its_way = range(message.sent_at + 1, message.ended_at)
        is_disturbed = not self.turning_points.isdisjoint([*on_its_way, message.ended_at])
        return not is_disturbed and self.writes.isdisjoint(on_its_way)


def is_on_sole_connection(step: TraceStep) -> bool:
    """Return whether a step delivers on the only connection that its two nodes know of."""
    if (own := step_end(step)) is None or step.presenter.is_late(step):
        return False
    ends = step.names_before.ends(LinkSlots.of(step.model), step.before)
    return len({name for end, name in ends if {end.node, end.peer} == {*own[:2]}}) == 1
