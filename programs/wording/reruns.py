"""Follow a program through the steps of a trace, and run it again to see what it is doing.

A local state remembers one way to reach it, which need not be the trace's. The two can differ in
what a state omits, such as the line that set a timer. So a `Life` has the trace's own calls.

A `MergedSnapshot` is the program in a state of the network; its `variants` are local states that
differ only in the order of dicts.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import nullcontext, suppress
from functools import cached_property
from typing import Any, NamedTuple

from roamcheck.model.classes.calls import NodeFailure, ScriptedCall
from roamcheck.model.classes.choices import runs_between
from roamcheck.model.classes.merging import MergedSnapshot
from roamcheck.model.classes.table import Derivation, LocalState
from roamcheck.nodes.class_node import CONSTRUCTION, allocate
from roamcheck.nodes.outcomes import HandlerCall
from roamcheck.nodes.runtime import ELAPSE
from roamcheck.programs.restoring import MANY_INPUTS, count_collections
from roamcheck.programs.runtime.describe import Scene, Witness
from roamcheck.programs.runtime.discarded import COPIES

from .causes import Causes, ProgramWatch


class Rerun(NamedTuple):
    """A program that has handled `history`, and the number of garbage collections by then."""

    program: Any
    witness: Witness
    history: Sequence[Derivation]
    collections: int

    def can_continue(self, history: Sequence[Derivation]) -> bool:
        """Return whether this program needs only the remaining calls of `history`.

        Its own calls must begin that history. And no garbage collection may have happened since,
        because finalizers could have changed it.
        """
        last = len(self.history) - 1
        is_prefix = last < len(history) and history[last] is self.history[last]
        return is_prefix and self.collections == count_collections()


class Life:
    """The calls, from `__init__` on, that have brought a program to the state `state`."""

    def __init__(
        self, state: LocalState, history: Sequence[Derivation], reruns: list[Rerun] | None = None
    ) -> None:
        """`reruns` holds at most one real program, left by an earlier `scene` to continue."""
        # Shared with the later lives, so that a long trace does not start afresh for each scene.
        self.reruns = [] if reruns is None else reruns
        self.state = state
        self.history = history
        self.before_waits: Life | None = None  # if only time has passed since that life

    @staticmethod
    def of(node: MergedSnapshot) -> Life:
        """Return the life by which the search first reached a state.

        Each state keeps the derivation that first led to it, so those lead back to `__init__`.
        """
        history = []
        state: LocalState | None = node.variants[0]
        while state is not None and state.derivation is not None:
            history.append(state.derivation)
            state = state.derivation.previous
        return Life(node.variants[0], history[::-1])

    def leads_to(self, node: MergedSnapshot) -> bool:
        """Return whether this life ends in `node`. A final "!" marks one that has raised."""
        return node.digest.removesuffix("!") in (self.state.digest, self.state.unordered_digest)

    def continued_to(self, node: MergedSnapshot) -> Life:
        """Return a life that ends in `node`: this one, perhaps after a tick, or else the search's.

        A new life after each tick would run all earlier inputs again for its scene.
        """
        if self.leads_to(node):
            return self
        way = node.variants[0].derivation
        if way is None or way.previous is not self.state or way.call.event != ELAPSE:
            return Life.of(node)
        life = Life(node.variants[0], [*self.history, way], self.reruns)
        life.before_waits = self.before_waits or self
        return life

    def after(
        self, calls: Sequence[HandlerCall], end: MergedSnapshot, sent: Sequence[tuple[str, Any]]
    ) -> Life:
        """Return the life after a step, in which the program is seen to send `sent`.

        A trace has the step's `calls`, but not their choices. `runs_between` finds those that lead
        to `end`, and uses `sent` to tell them apart. The first will do. If there is none, the
        search's own way to `end` takes the place of the trace's.
        """
        for runs, result in runs_between(self.state, calls, end, sent):
            return Life(
                result.state, [*self.history, *(run.derivation for run in runs)], self.reruns
            )
        return Life.of(end)

    def failing(self, call: HandlerCall) -> Life:
        """Return the life with a call that raises. Only the timers of its scene are reliable."""
        return Life(self.state, [*self.history, Derivation(self.state, call, ())])

    @property
    def scene(self) -> Scene:
        """What the program is doing after its last call: its tasks, fired timers and files."""
        return self.observed[0]

    @property
    def causes(self) -> Causes:
        """The user's lines behind what the last call did."""
        return self.observed[1]

    @cached_property
    def observed(self) -> tuple[Scene, Causes]:
        """The scene and the causes.

        States do not record that, so a real program gets the calls again while a `Witness` watches.
        Garbage collection is held back, since finalizers would change the program.
        """
        definition = self.state.definition
        # Time alone changes a scene only by what the bounds of a clock cut off.
        if self.before_waits is not None and not definition.precision.cuts:
            return self.before_waits.scene._replace(fates=(), started=()), Causes()
        with COPIES.uncollected():
            if self.reruns and self.reruns[0].can_continue(self.history):
                program, witness, done, _ = self.reruns.pop()
            else:
                # An empty instance: `__init__` is the first call of the history.
                program = allocate(definition.kind)
                witness = Witness(program)
                done = ()
            watch = ProgramWatch(witness)
            for number, (previous, call, script) in enumerate(self.history[len(done) :], len(done)):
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
                    ScriptedCall(definition, program, timers, script).run(call)
            # Keep the program for the next scene, once starting afresh has become costly.
            if len(self.history) > MANY_INPUTS:
                self.reruns[:] = [Rerun(program, witness, self.history, count_collections())]
            return witness.scene(watch.cancellations.texts()), watch.finish(witness)
