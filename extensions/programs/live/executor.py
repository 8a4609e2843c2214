"""Execute the steps of a run of asyncio programs, and record its choices for later replay.

A step may make choices: which timer fires, whether a write is cut, what `random` returns.

The model compiles a step for every action. The executor's base class has fast paths for
common actions, but a run is replayed without them. So after `take`, `choice_source.taken` must be
the choice sequence with which the compiled step has the same result.

A live node's history is a linked list of its inputs, the latest first.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from copy import copy
from typing import Any, override

from roamcheck.checker.core.live.direct import DirectExecutor
from roamcheck.checker.core.live.executor import Unrepeatable
from roamcheck.checker.core.live.known_states import KnownObjects, SampledState
from roamcheck.model.classes.calls import Choices
from roamcheck.model.classes.live import Chooser, InputLog, LiveNode
from roamcheck.model.classes.lowering import ClassNodes
from roamcheck.model.compiler.durations import model_tick
from roamcheck.model.compiler.faults.common_clock import as_jump
from roamcheck.model.compiler.steps import CUTTING
from roamcheck.model.interface import Disabled, State, fire
from roamcheck.model.runtime.live import RandomChoices
from roamcheck.nodes.outcomes import HandlerCall, Outcome
from roamcheck.nodes.snapshot import is_snapshot
from roamcheck.nodes.values.identity import ExactTuple
from roamcheck.programs.kinds import is_program_class
from roamcheck.programs.timing import PATIENT_CLOCK

from .network import ProgramExecutor, ProgramState, ProgramWire
from .ordered_choices import OrderedChoices
from .set_orders import OrderChoosingNode

START_OPTIONS = ("whole", "cut short by a crash")
START_RATE = 3 / 4  # the fraction of the runtime's choices that are random in a first step


class CannotStart(Unrepeatable):
    """The nodes cannot start with the given choices.

    For example, the choice sequence asks for a crash midway through a node's start, but that start
    has no effects to interrupt.
    """


class UnfrozenState(ProgramState, SampledState):
    """A state of a live node that is known only by its history, with no copy of its attributes."""

    objects: UnfrozenObjects

    @override
    def outcomes(self, call: HandlerCall, choose: Chooser | None = None) -> list[Outcome]:
        choice_source = self.objects.choice_source
        choice_source.call = call
        choice_source.is_program = self.is_program
        try:
            return super().outcomes(call, choose)
        finally:
            choice_source.call = None

    @override
    def rebuild(self, handled: InputLog | None = None) -> None:
        """Restore this earlier state in a second object, so that the running node is left alone.

        A property that compares consecutive states needs each state again after the node has left
        it. The second object follows behind the node, so it needs only one input per step.
        `handled` is ignored, since it describes the running node.
        """
        trailing = self.objects.trailing
        live = trailing.get(self.name)
        if live is None or not continues(self.history, live.history):
            live = trailing[self.name] = copy(self.live)
            # Without a history, the copied wrapper builds a new node and gives it all inputs.
            live.history = None
        self.live = live
        super().rebuild(live.history)


class UnfrozenObjects(KnownObjects):
    def __init__(self, classes: ClassNodes, choose: Chooser, choice_source: OrderedChoices) -> None:
        super().__init__(classes, choose)
        self.choice_source = (
            choice_source  # `UnfrozenState` reports each handler call to `choice_source`
        )
        self.trailing: dict[str, LiveNode] = {}  # by node, the object that was last rebuilt

    @property
    @override
    def wire_class(self) -> type[ProgramWire]:
        return ProgramWire

    @override
    def wrapper_of(self, kind: type) -> type[LiveNode]:
        return LiveNode if is_program_class(kind) else OrderChoosingNode

    @override
    def state_of(self, live: LiveNode) -> SampledState:
        """Return a new state object. Looking for an equal known state would cost more than many
        steps.
        """
        return UnfrozenState(self, live)


class SamplingExecutor(DirectExecutor, ProgramExecutor):
    def __init__(self, *arguments: Any, **keywords: Any) -> None:
        """Pass all arguments to the bases, which compile the network into `model`."""
        super().__init__(*arguments, **keywords)
        # The index of the step that lets time pass, if the model has one.
        self.tick = None if model_tick(self.model) is None else len(self.model.steps) - 1
        self.indices = {(s.action, s.arguments): n for n, s in enumerate(self.model.steps)}
        # The probability that a choice is random instead of option 0: first for the runtime's
        # choices, such as cutting a write, then for the user's. Each run sets both.
        self.rates: tuple[float, float] | None = None

    @override
    def make_objects(self, classes: ClassNodes) -> KnownObjects:
        """Return what creates the live nodes, and resolves their choices in compiled steps."""
        self.random_source = self.choice_source
        self.ordered_source = OrderedChoices(self.choice_source.rng)
        return UnfrozenObjects(classes, self.choose_in_sequence, self.ordered_source)

    def use(self, choice_source: RandomChoices) -> None:
        self.choice_source = self.layout.choice_source = choice_source

    def start_with_choices(self, choices: Choices) -> State:
        """Start a run in which each choice takes its first option, unless `choices` has another."""
        self.use(self.ordered_source)
        self.ordered_source.is_cutting = False
        layout = self.layout
        for _ in self.choice_source.runs(choices):
            layout.calls = []
            (slots,) = layout.tried(self.unstarted)
            if layout.cuts and self.choice_source.choose(START_OPTIONS):
                outcomes = layout.cuts.starts(slots)[0]
            else:
                outcomes = [each.outcome() for each in layout.begin_step(slots).start(self.order())]
            for outcome in layout.tried(outcomes):
                return layout.state_after(outcome)
        raise CannotStart

    def order(self) -> list[str]:
        """Return the order in which the nodes start.

        The order is a choice only if the network has a monitor or synchronous links, which could
        observe it.
        """
        layout = self.layout
        if not layout.observers and not layout.policy.synchronous:
            return self.names
        rest = [name for name in self.names if layout.has_handler(name, "start")]
        order = [name for name in self.names if name not in rest]
        while rest:
            order += layout.tried((*rest,))
            rest.remove(order[-1])
        return order

    @override
    def start(self) -> State:
        """Start the nodes. The runtime's choices are random more often here than in later steps.

        One such choice pauses a busy event loop, so that an input can arrive during its work. A
        start offers this pause only once, so at the usual rate few runs would try it.
        """
        self.use(self.random_source)
        rates = self.rates
        if rates is not None:
            self.rates = START_RATE, rates[1]  # constant, so that a replay pauses alike
        try:
            return super().start()
        finally:
            self.rates = rates

    @override
    def take(self, state: State, index: int) -> State | None:
        """Take step `index` with a new choice sequence. Return None if it is disabled."""
        self.choice_source.taken = []
        return super().take(state, index)

    @override
    def successors(self, state: State, index: int, choices: Choices = ()) -> Iterator[State]:
        """Yield the outcomes of a step, but none for a tick that changes nothing.

        A tick lets time pass in a network with a `latency`. Such idle ticks would keep a run from
        ever ending.
        """
        if index == self.tick and self.is_timeless(state, index):
            return iter(())
        self.ordered_source.is_cutting = CUTTING in self.model.steps[index].arguments
        return super().successors(state, index, choices)

    def after_jump(self, state: State, microseconds: int) -> State:
        """Return `state` with the shared clock advanced by `microseconds`, past any deadlines."""
        assert self.tick is not None
        self.choice_source.taken = []
        self.layout.calls = []
        after = fire(self.model, as_jump(self.model.steps[self.tick], microseconds), state)
        assert not isinstance(after, Disabled)
        return after

    def is_timeless(self, state: Any, tick: int) -> bool:
        """Return whether the step `tick`, which lets time pass, would change nothing.

        A tick is an input to each program, so the state always looks new. Instead, each node is
        asked whether time matters to it. Then the tick is taken while `probing`, which runs no
        program, to see whether anything else changes, such as a message's delay.
        """
        if self.layout.learned.has_common_clock:  # that clock's step disables itself
            return False
        nodes = (value.node for value in state[: len(self.names)] if is_snapshot(value.node))
        if not all(node.restore()._ignores_ticks() for node in nodes):
            return False
        with self.probing():
            return ExactTuple(state) == next(super().successors(state, tick), None)

    @override
    def try_options(
        self, index: int, slot: int, event: str, state: State, options: list[Any]
    ) -> State | None:
        """Fire one of a node's timers or actions. Return the next state, or None if it is disabled.

        `options` are the timers or actions of the node in `slot`, and `event` names their handler.
        The compiled step is used if there are several, since only it records the pick. It is also
        used for a *patient* timer, which must wait for the messages in flight.
        """
        if len(options) > 1 or (event == "timeout" and PATIENT_CLOCK in options):
            return self.fire(state, index)
        return super().try_options(index, slot, event, state, options)

    @override
    def finish(self, state: State, index: int, call: HandlerCall, outcomes: Any) -> State | None:
        """Complete a fast path: let the compiled step route what the handler has sent.

        `outcomes` is the result of `call`, so the handler does not run again. The compiled step
        begins a new choice sequence, so the handler's choices are put back in front of it.
        """
        chosen = self.choice_source.taken
        try:
            return super().finish(state, index, call, outcomes)
        finally:
            self.choice_source.taken = chosen + self.choice_source.taken

    @override
    def choose(self, options: Sequence[Any]) -> int:
        """Return the index of an option for a choice in a fast path, and add it to those taken."""
        # Tells the base class that the call has other outcomes, so it must not memoize this one.
        self.has_chosen = True
        drawn = self.drawn(options)
        self.choice_source.taken.append(super().choose(options) if drawn is None else drawn)
        return self.choice_source.taken[-1]

    def choose_in_sequence(self, options: Sequence[Any]) -> int:
        """Return the index of an option in a compiled step: the prefix's, or else a random one."""
        return self.choice_source.choose(options, self.drawn(options))

    def drawn(self, options: Sequence[Any]) -> int | None:
        """Draw the index of an option, or return None if `rates` is not set.

        At a rate of 1/4, a quarter of the choices are uniform, and the others take option 0. A
        choice counts as the runtime's if its options are a `range`.
        """
        if self.rates is None:
            return None
        fraction = self.rng.random() / self.rates[type(options) is not range]
        # Below 1, `fraction` is uniform in [0, 1), so the same number can also pick the option.
        return int(fraction * len(options)) if fraction < 1 else 0


def continues(history: InputLog, start: InputLog | None) -> bool:
    """Return whether `history` extends `start` by at least one input, comparing by identity."""
    earlier = history.earlier
    while earlier is not None and start is not None and earlier.length > start.length:
        earlier = earlier.earlier
    return start is not None and earlier is start
