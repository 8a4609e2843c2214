"""Rerun a program along a trace, to find out what its tasks and timers are doing at each step.

Stored states omit such details as the line that set a timer. So an `InputLog` lists the calls
(inputs) that the program has handled, and gives them again to a real instance. The result is a
`ProgramStatus`: where each task waits, and which timers have fired.

An `InputLog` uses the trace's own calls where it can. Otherwise it uses the calls by which the
search first reached the state. Each state remembers the last of those calls, as its `derivation`.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import nullcontext, suppress
from functools import cached_property
from typing import Any, NamedTuple

from roamcheck.model.classes.calls import ChoiceCall, NodeFailure
from roamcheck.model.classes.choices import runs_between
from roamcheck.model.classes.merging import MergedSnapshot
from roamcheck.model.classes.table import Derivation, LocalState
from roamcheck.nodes.class_node import CONSTRUCTION, allocate
from roamcheck.nodes.outcomes import HandlerCall
from roamcheck.nodes.runtime import ELAPSE
from roamcheck.programs.restoring import MANY_INPUTS, count_collections
from roamcheck.programs.runtime.describe import ProgramStatus, Witness
from roamcheck.programs.runtime.discarded import COPIES

from .causes import Causes, ProgramWatch


class Rerun(NamedTuple):
    """A real program instance that has handled the calls in `history`, kept to be continued.

    `collections` is the number of garbage collections at that time.
    """

    program: Any
    witness: Witness
    history: Sequence[Derivation]
    collections: int

    def can_continue(self, history: Sequence[Derivation]) -> bool:
        """Return whether this instance can go on with the remaining calls of `history`.

        Its own calls must be a prefix of `history`. No garbage collection may have happened since,
        because finalizers could have changed the instance.
        """
        last = len(self.history) - 1
        is_prefix = last < len(history) and history[last] is self.history[last]
        return is_prefix and self.collections == count_collections()


class InputLog:
    """The calls, from `__init__` on, that have brought a program to the state `state`."""

    def __init__(
        self, state: LocalState, history: Sequence[Derivation], reruns: list[Rerun] | None = None
    ) -> None:
        """Store the calls. `reruns` may hold one program instance that an earlier log has left."""
        # Shared with the later logs, so that a long trace does not start afresh for each status.
        self.reruns = [] if reruns is None else reruns
        self.state = state
        self.history = history
        # The earlier input log, if only time has passed since.
        self.before_waits: InputLog | None = None

    @staticmethod
    def of(node: MergedSnapshot) -> InputLog:
        """Return the input log by which the search first reached a state.

        Each state keeps the derivation that first led to it, so those lead back to `__init__`.
        """
        history = []
        state: LocalState | None = node.variants[0]
        while state is not None and state.derivation is not None:
            history.append(state.derivation)
            state = state.derivation.previous
        return InputLog(node.variants[0], history[::-1])

    def leads_to(self, node: MergedSnapshot) -> bool:
        """Return whether this input log ends in the state `node`.

        The "!" that marks the digest of a program that has raised is ignored.
        """
        return node.digest.removesuffix("!") in (self.state.digest, self.state.unordered_digest)

    def continued_to(self, node: MergedSnapshot) -> InputLog:
        """Return an input log that ends in the state `node`.

        Reuse this input log if nothing has happened since, or only time has passed. That avoids
        rerunning all inputs. Otherwise use the calls by which the search first reached `node`.
        """
        if self.leads_to(node):
            return self
        way = node.variants[0].derivation
        if way is None or way.previous is not self.state or way.call.event != ELAPSE:
            return InputLog.of(node)
        log = InputLog(node.variants[0], [*self.history, way], self.reruns)
        log.before_waits = self.before_waits or self
        return log

    def after(
        self, calls: Sequence[HandlerCall], end: MergedSnapshot, sent: Sequence[tuple[str, Any]]
    ) -> InputLog:
        """Return this log extended by a step that makes `calls`, sends `sent`, and leads to
        `end`.

        A trace does not record the choices made within the calls, so `runs_between` searches for
        choices that fit. If none do, the search's own path to `end` is used instead.
        """
        for runs, result in runs_between(self.state, calls, end, sent):
            return InputLog(
                result.state, [*self.history, *(run.derivation for run in runs)], self.reruns
            )
        return InputLog.of(end)

    def failing(self, call: HandlerCall) -> InputLog:
        """Return this input log extended by a call that raises.

        Only the timers in the new input log's `status` are reliable.
        """
        return InputLog(self.state, [*self.history, Derivation(self.state, call, ())])

    @property
    def status(self) -> ProgramStatus:
        """What the program is doing after its last call: its tasks, fired timers and files."""
        return self.observed[0]

    @property
    def causes(self) -> Causes:
        """The user's lines behind what the last call did."""
        return self.observed[1]

    @cached_property
    def observed(self) -> tuple[ProgramStatus, Causes]:
        """The `status` and the `causes`, found by giving all calls to a real program instance.

        Garbage collection is disabled meanwhile, since finalizers would change the program.
        """
        definition = self.state.definition
        # If only time has passed, reuse the earlier status. Do not if a search limit such as
        # `clock_limit` may have stopped a clock.
        if self.before_waits is not None and not definition.precision.cuts:
            return self.before_waits.status._replace(fates=(), started=()), Causes()
        with COPIES.uncollected():
            if self.reruns and self.reruns[0].can_continue(self.history):
                program, witness, done, _ = self.reruns.pop()
            else:
                # An empty instance: `__init__` is the first call of the history.
                program = allocate(definition.kind)
                witness = Witness(program)
                done = ()
            watch = ProgramWatch(witness)
            for number, (previous, call, choices) in enumerate(
                self.history[len(done) :], len(done)
            ):
                is_last = number == len(self.history) - 1
                if is_last:
                    watch = ProgramWatch(witness)  # which starts from the present tasks and timers
                timers = () if previous is None else previous.timers
                # A trace may end in a call that raises. `is_new` marks `__init__` or a restart, at
                # which the witness forgets the earlier timers.
                with (
                    suppress(NodeFailure),
                    witness.watching(is_new=call.event in CONSTRUCTION),
                    watch.watching() if is_last else nullcontext(),
                ):
                    ChoiceCall(definition, program, timers, choices).run(call)
            # Keep the program for the next status, once starting afresh has become costly.
            if len(self.history) > MANY_INPUTS:
                self.reruns[:] = [Rerun(program, witness, self.history, count_collections())]
            return witness.status(watch.cancellations.texts()), watch.finish(witness)
