"""Follow a program through the steps of a trace, and run it again to see what it is doing.

A local state remembers one way to reach it, which need not be the trace's. The two can differ in
what a state omits, such as the line that set a timer. So a `Life` has the trace's own calls.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from functools import cached_property
from typing import Any, NamedTuple

from roamcheck.model.classes.calls import NodeFailure, ScriptedCall
from roamcheck.model.classes.choices import runs_between
from roamcheck.model.classes.merging import MergedSnapshot
from roamcheck.model.classes.table import Derivation, LocalState
from roamcheck.nodes.class_node import CONSTRUCTION, allocate
from roamcheck.nodes.outcomes import HandlerCall
from roamcheck.programs.restoring import MANY_INPUTS, count_collections
from roamcheck.programs.runtime.describe import Scene, Witness
from roamcheck.programs.runtime.discarded import COPIES


class Rerun(NamedTuple):
    """A program that has handled `history`, and the number of garbage collections by then."""

    program: Any
    witness: Witness
    history: Sequence[Derivation]
    collections: int

    def can_continue(self, history: Sequence[Derivation]) -> bool:
        last = len(self.history) - 1
        is_prefix = last < len(history) and history[last] is self.history[last]
        return is_prefix and self.collections == count_collections()


class Life:
    """The calls, from `__init__` on, that have brought a program to the state `state`."""

    def __init__(
        self, state: LocalState, history: Sequence[Derivation], reruns: list[Rerun] | None = None
    ) -> None:
        # Shared with the later lives, so that a long trace does not start afresh for each scene.
        self.reruns = [] if reruns is None else reruns
        self.state = state
        self.history = history

    @staticmethod
    def of(node: MergedSnapshot) -> Life:
        """Return the life by which the search first reached a state."""
        history = []
        state: LocalState | None = node.variants[0]
        while state is not None and state.derivation is not None:
            history.append(state.derivation)
            state = state.derivation.previous
        return Life(node.variants[0], history[::-1])

    def leads_to(self, node: MergedSnapshot) -> bool:
        return node.digest.removesuffix("!") in (self.state.digest, self.state.unordered_digest)

    def after(
        self, calls: Sequence[HandlerCall], end: MergedSnapshot, sent: Sequence[tuple[str, Any]]
    ) -> Life:
        """Return the life after a step, in which the program is seen to send `sent`."""
        for runs, result in runs_between(self.state, calls, end, sent):
            return Life(
                result.state, [*self.history, *(run.derivation for run in runs)], self.reruns
            )
        return Life.of(end)

    def failing(self, call: HandlerCall) -> Life:
        """Return the life with a call that raises. Only the timers of its scene are reliable."""
        return Life(self.state, [*self.history, Derivation(self.state, call, ())])

    @cached_property
    def scene(self) -> Scene:
        definition = self.state.definition
        with COPIES.uncollected():
            if self.reruns and self.reruns[0].can_continue(self.history):
                program, witness, done, _ = self.reruns.pop()
            else:
                program = allocate(definition.kind)
                witness = Witness(program)
                done = ()
            for previous, call, script in self.history[len(done) :]:
                timers = () if previous is None else previous.timers
                with suppress(NodeFailure), witness.watching(is_new=call.event in CONSTRUCTION):
                    ScriptedCall(definition, program, timers, script).run(call)
            if len(self.history) > MANY_INPUTS:
                self.reruns[:] = [Rerun(program, witness, self.history, count_collections())]
            return witness.scene()
