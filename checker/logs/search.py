"""Search for an execution of the model that produces the logs.

The search advances a position in each log together with a state of the model. Local steps of
different nodes commute, so they are matched greedily. Moves may not commute, and unlogged steps
such as losses can happen at any time; for those it backtracks, depth first.

In a user-defined network, steps also interact through budgets, timers and unlogged choices. If the
greedy search fails there, a second one tries every order.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import cached_property
from math import inf
from time import monotonic

from roamcheck.checker.verdicts.failures import is_handler_failure, summarize
from roamcheck.model.compiler.text import ADDRESS
from roamcheck.model.interface import Disabled, State, fire, state_after
from roamcheck.model.pubsub.world import World
from roamcheck.nodes.values.identity import identity

from .matching import Cursor, Match, Matcher, Mismatch, MonitorFailure, copy_cursor
from .reader import Line

MAX_CHOICE_POINTS = 100_000
MAX_BACKTRACK_DEPTH = 20_000
MAX_EXHAUSTIVE_CHOICE_POINTS = 3_000  # of the second search
GRACE_SECONDS = 2  # to match one more line
MAX_EXTRA_ATTEMPTS = 200  # once all lines match but steps are still pending


@dataclass(frozen=True, slots=True)
class LogMatch:
    """The longest execution found that agrees with the logs."""

    initial: int
    steps: tuple[int, ...]
    lines: int  # matched
    is_complete: bool  # every line is matched
    gave_up: bool  # a limit stopped the search
    last: State
    pending: tuple[str, ...] = ()  # fair steps that are still enabled after the last line
    # For each node with an unmatched line: the node, the line and the reason.
    mismatches: tuple[tuple[str, Line, str], ...] = ()

    @property
    def rank(self) -> tuple[bool, int, bool]:
        """Greater for a better match."""
        return self.is_complete, self.lines, not self.pending


class LogSearch(Matcher):
    """A backtracking search over the interleavings of the logs."""

    max_choice_points, deadline = MAX_CHOICE_POINTS, inf  # the deadline is a monotonic() time
    quick_choice_points = 2_000  # the limit when trying another assumption
    most_lines = 0  # that any path has matched

    def advance(self, cursor: Cursor, match: Match) -> None:
        """Take a step. The search does not give up while it keeps matching further lines."""
        super().advance(cursor, match)
        if cursor.matched > self.most_lines:
            self.most_lines, self.max_choice_points = cursor.matched, self.max_choice_points + 1
            self.deadline = max(self.deadline, monotonic() + GRACE_SECONDS)

    def best_match(self) -> LogMatch:
        """Return an execution that matches all lines, or else the most. Raises FileError."""
        best = self.search()
        if (
            (best.is_complete and not best.pending)
            or best.gave_up
            or isinstance(self.layout, World)
        ):
            return best
        second = LogSearch(self.model, self.layout, self.terms, self.logs)
        second.commuting_steps, second.loss_steps, second.nonlocal_steps = (
            set(),
            {},
            [*range(len(self.model.steps))],
        )
        second.max_choice_points, second.deadline = (
            min(self.max_choice_points, MAX_EXHAUSTIVE_CHOICE_POINTS),
            self.deadline,
        )
        second.cache = self.cache
        other = second.search()
        if not other.is_complete or other.rank <= best.rank:
            return best
        self.exception = second.exception
        return other

    def search(self) -> LogMatch:
        """Return the best match over all initial states."""
        matches = []
        for initial in range(len(self.model.initial_states)):
            path: list[int] = []
            try:
                matches.append(self.from_state(initial, path))
            except MonitorFailure as failure:
                self.exception, lines = failure.args
                last = state_after(self.model, initial, path)
                return LogMatch(initial, tuple(path), lines, True, False, last)
            if matches[-1].is_complete and not matches[-1].pending:
                break
        return max(matches, key=lambda match: match.rank)

    def outcome(self, index: int, state: State) -> State | Disabled | Exception:
        """Fire a step, and return a handler's exception instead of raising it."""
        try:
            return fire(self.model, self.model.steps[index], state)
        except Exception as error:
            if not is_handler_failure(self.model, error):
                raise
            return error

    def raising_step(self, state: State) -> int | None:
        """Return a step that raises the exception with which the logs end, if there is one."""
        if self.exception is not None:
            logged = ADDRESS.sub("", self.exception)
            for index in range(len(self.model.steps)):
                error = self.outcome(index, state)
                if isinstance(error, Exception) and logged.startswith(
                    ADDRESS.sub("", summarize(error))
                ):
                    return index
        return None

    def from_state(self, initial: int, path: list[int]) -> LogMatch:
        """Search depth first from one initial state. `run` holds the current path."""
        cursor = self.initial_cursor(initial)
        # Each entry has a cursor, the path's length there, and the untried steps.
        choice_points = deque[tuple[Cursor, int, Iterator[Match]]](maxlen=MAX_BACKTRACK_DEPTH)
        seen, furthest, stuck, attempts_left = set[int](), None, cursor, MAX_EXTRA_ATTEMPTS
        while True:
            self.advance_greedily(cursor, path)
            if furthest is None or cursor.matched >= furthest.lines:
                is_complete = all(self.next_line(cursor, node) is None for node in self.logs)
                pending = tuple(self.finish(cursor, path)) if is_complete else ()
                if furthest is None or cursor.matched > furthest.lines or not pending:
                    stuck, last = copy_cursor(cursor), tuple(cursor.state)
                    furthest = LogMatch(
                        initial, tuple(path), cursor.matched, is_complete, False, last, pending
                    )
                if is_complete and not pending:
                    return furthest
            if furthest.is_complete:
                attempts_left -= 1  # look for another complete match without pending steps
            key = hash((tuple(cursor.positions.values()), *map(identity, cursor.state)))
            if key not in seen:
                seen.add(key)
                saved = copy_cursor(cursor)
                choice_points.append((saved, len(path), self.choices(saved)))
            match = None
            while (
                choice_points
                and match is None
                and len(seen) <= self.max_choice_points
                and monotonic() < self.deadline
            ):
                saved, length, options = choice_points[-1]
                match = next(options, None)
                if match is None:
                    choice_points.pop()
            if furthest.is_complete and (match is None or attempts_left < 0):
                return furthest
            if match is None:
                return replace(
                    furthest,
                    gave_up=bool(choice_points) or monotonic() > self.deadline,
                    mismatches=tuple(self.mismatches(stuck)),
                )
            del path[length:]
            cursor = copy_cursor(saved)
            self.advance(cursor, match)
            path.append(match.step)

    def finish(self, cursor: Cursor, path: list[int]) -> Iterator[str]:
        """Take the enabled steps that leave no log line, then yield the fair steps that remain."""
        if self.raising_step(tuple(cursor.state)) is not None:
            return
        steps = self.model.steps
        unlogged = [number for number in self.nonlocal_steps if steps[number].kind.is_node_step]
        for _ in steps:  # an overlay may never settle
            before = len(path)
            for number in unlogged:
                match = self.try_step(cursor, number)
                if isinstance(match, Match) and self.changes_state(cursor, match):
                    self.advance(cursor, match)
                    path.append(number)
            if len(path) == before:
                break
        yield from (str(steps[number]) for number in self.pending_steps(tuple(cursor.state)))

    @cached_property
    def fair_steps(self) -> list[int]:
        """The steps that a complete execution does not leave enabled."""
        node_steps = [
            number
            for number, step in enumerate(self.model.steps)
            if step.kind.is_node_step and not self.is_unlogged_overlay_step(step)
            # A message that stays on its channel after delivery need not arrive again.
            if number == self.tick or not step.needs_effect
        ]
        return [*node_steps, *self.required_moves]

    def pending_steps(self, state: State) -> Iterator[int]:
        """Yield the fair steps that would change the state."""
        for number in self.fair_steps:
            after = self.outcome(number, state)
            if not isinstance(after, Disabled) and after != state:
                yield number

    def advance_greedily(self, cursor: Cursor, path: list[int]) -> None:
        """Take matching steps that commute with all others, until none is left."""
        has_advanced = True
        while has_advanced and monotonic() < self.deadline:
            has_advanced = False
            for node in self.logs:
                while (
                    match := self.commuting_match(cursor, node)
                ) is not None and monotonic() < self.deadline:
                    self.advance(cursor, match)
                    path.append(match.step)
                    has_advanced = True

    def commuting_match(self, cursor: Cursor, node: str) -> Match | None:
        """Return a commuting step that matches the node's next line, if there is one."""
        line = self.next_line(cursor, node)
        for number in () if line is None else self.candidate_steps(node, line):
            if number in self.commuting_steps:
                match = self.try_step(cursor, number)
                if isinstance(match, Match) and match.lines:
                    return match
        return None

    def choices(self, cursor: Cursor) -> Iterator[Match]:
        """Yield the possible next steps at a choice point: logged ones first, then unlogged ones.

        If a node's next line is a delivery on a lossy FIFO channel, the only choices are to deliver
        or to lose the first message.
        """
        for node in self.logs if self.loss_steps else ():
            line = self.next_line(cursor, node)
            channel = (
                ("", "") if line is None or line.do != "take" else (str(line.data["from"]), node)
            )
            if (
                line is not None
                and channel in self.loss_steps
                and cursor.state[self.layout.slot[channel]]
            ):
                for number in (*self.candidate_steps(node, line), self.loss_steps[channel]):
                    match = self.try_step(cursor, number)
                    if isinstance(match, Match):
                        yield match
                return
        candidates = dict.fromkeys(
            number
            for node in self.logs
            if (line := self.next_line(cursor, node)) is not None
            for number in self.candidate_steps(node, line)
        )
        for number in (
            *candidates,
            *(number for number in self.nonlocal_steps if number not in candidates),
        ):
            match = self.try_step(cursor, number)
            if isinstance(match, Match) and (match.lines or self.changes_state(cursor, match)):
                yield match

    def changes_state(self, cursor: Cursor, match: Match) -> bool:
        takes = self.model.steps[match.step].footprint.takes is not None
        return (
            takes
            or bool(match.context.sent)
            or any(cursor.state[slot] != value for slot, value in match.context.items())
        )

    def mismatches(self, cursor: Cursor) -> Iterator[tuple[str, Line, str]]:
        """Yield why each node's next line matches no step, the most specific reason first."""
        if self.divergence is not None:
            yield self.divergence.node, self.divergence.line, self.divergence.reason
        entries = []
        for node in self.logs:
            line = self.next_line(cursor, node)
            if line is None or (self.divergence is not None and node == self.divergence.node):
                continue
            attempts = [
                self.try_step(cursor, number) for number in self.candidate_steps(node, line)
            ]
            direct = [
                reason.reason
                for reason in attempts
                if isinstance(reason, Mismatch) and reason.node == node
            ]
            indirect = [
                f"{reason.node} logs another event first"
                if isinstance(reason, Mismatch)
                else reason
                for reason in attempts
                if not isinstance(reason, Match)
            ]
            if line.do == "act":
                direct = [f"in the model, {node} cannot perform this action here"]
            reason = (*direct, *indirect, "the peer's log has no matching event")[0]
            entries.append((not direct, node, line, reason))
        yield from (
            (node, line, reason)
            for _, node, line, reason in sorted(entries, key=lambda entry: entry[0])
        )
