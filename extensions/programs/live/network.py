"""Adapt the executor of ordinary node objects to asyncio programs, for sampling and audits.

To return a live node to an earlier state, a new object must get all the node's inputs again, which
takes a program milliseconds each. Comparing two states of a program is as slow. The subclasses here
give the same answers as their bases, but avoid both costs. They change nothing for nodes that are
not programs.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any, override

from roamcheck.checker.core.live.live_nodes import LiveObjects, LiveState, Wire
from roamcheck.checker.core.live.networks import LiveCompiler, NetworkExecutor
from roamcheck.checker.core.live.properties import DirectStepProperty, Test
from roamcheck.model.classes.live import LiveNode
from roamcheck.model.classes.lowering import ClassNodes
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.outcomes import HandlerCall
from roamcheck.nodes.snapshot import node_class
from roamcheck.nodes.values.sets import CHOICE_SETS
from roamcheck.programs.kinds import is_program_type
from roamcheck.programs.segments import Segment


def is_program(node: object) -> bool:
    """Return whether `node` is a program or a state of a program, rather than a plain node."""
    return is_program_type(node_class(node))


class ProgramState(LiveState):
    def __init__(self, objects: LiveObjects, live: LiveNode) -> None:
        """Record a program's timers now, since asking later might mean restoring this state.

        A plain node must be asked, because its `timers` method may list more than it has set.
        """
        super().__init__(objects, live)
        self.is_program = is_program_type(self.kind)
        # The base class answers from `running_timers` if that is set.
        if self.is_program:
            self.running_timers = dict(sorted(live.timers.items()))


class ProgramWire(Wire):
    """Passes a socket's `Segment` from sender to receiver without a copy, since it is immutable."""

    @override
    def pack(self, message: Any, noun: str = "message") -> Any:
        return message if isinstance(message, Segment) else super().pack(message, noun)

    @override
    def for_handler(self, message: Any, sets: Mapping[type, type] = CHOICE_SETS) -> Any:
        return message if isinstance(message, Segment) else super().for_handler(message, sets)


class ProgramObjects(LiveObjects):
    @property
    @override
    def wire_class(self) -> type[ProgramWire]:
        return ProgramWire

    @override
    def state_of(self, live: LiveNode) -> LiveState:
        """Return the state that an object has just reached."""
        return ProgramState(self, live)


class ProgramCompiler(LiveCompiler):
    is_probing = False  # whether a step is taken only to see if it is enabled

    @override
    def respond(self, state: NodeState, call: HandlerCall) -> tuple[tuple[NodeState, Any], ...]:
        """Return the node's next state and its sends, or nothing if it defers the call.

        While `is_probing`, a program is not run: it never defers, so the step is known to be
        enabled.
        """
        if self.is_probing and is_program(state.node):
            # One outcome, with no sends. As after a real call, the timers' countdowns are left off.
            return ((state.with_clocks(), ()),)
        return super().respond(state, call)

    @override
    def timers(self, state: Any) -> Mapping[str, float]:
        """Return a node's timers. This is called often, so a program's are sorted in advance."""
        node = state.node
        if state.up and isinstance(node, ProgramState) and node.is_program:
            return node.timers()
        return super().timers(state)


class ProgramStepProperty(DirectStepProperty):
    @override
    def both(self, node: object, has_changed: Test, is_false: Test) -> bool:
        """Return whether both tests hold: the step has changed the node, and the property is false.

        For a program, `is_false` goes first, since `has_changed` compares thousands of parts.
        """
        if is_program(node):
            return is_false() and has_changed()
        return super().both(node, has_changed, is_false)


class ProgramExecutor(NetworkExecutor):
    layout: ProgramCompiler

    @property
    @override
    def compiler_class(self) -> type[LiveCompiler]:
        return ProgramCompiler

    @property
    @override
    def step_property_class(self) -> type[DirectStepProperty]:
        return ProgramStepProperty

    @override
    def make_objects(self, classes: ClassNodes) -> LiveObjects:
        """Return what creates the live nodes. For the audit, it checks each copy of a message."""
        return ProgramObjects(classes, self.choice_source.choose, compares_copies=True)

    @contextmanager
    @override
    def probing(self) -> Iterator[None]:
        """Enclose steps that are taken only to see whether they are enabled. No program runs."""
        # `layout` is the `ProgramCompiler`, whose `respond` reads the flag. Probes may nest.
        was_probing = self.layout.is_probing
        self.layout.is_probing = True
        try:
            yield
        finally:
            self.layout.is_probing = was_probing
