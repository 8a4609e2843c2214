"""Verify during a search that the user's code treats interchangeable nodes alike.

Symmetry reduction visits only one of the states that differ by a renaming of nodes. So code that
favours one name could go unnoticed. Each new input is therefore also run under all its renamings,
and the results are compared. An exception is a result like any other.

This covers handlers, the `timers` and `actions` queries, and the moves of the environment that the
user has written as functions.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Mapping, Sequence
from dataclasses import replace
from itertools import pairwise
from typing import Any, NamedTuple

from roamcheck.model.compiler.layout import Inputs
from roamcheck.model.compiler.network_compiler import NetworkCompiler
from roamcheck.model.network import Change
from roamcheck.model.support.text import stable_str
from roamcheck.nodes.errors import HandlerError
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.sends import FIFO, IN_RANGE, Note, Raised
from roamcheck.nodes.values.identity import identity

from .applicability import SymmetryUnavailable
from .orbits import Equivariance, asymmetry, shortened
from .renaming import ObjectRenamer, Swap
from .structure import UNIFORM_HINT, Automorphism, move_text

MoveCall = tuple[Callable[[Any], object], object]  # the function of a move, and its argument


class SymmetricCompiler(NetworkCompiler):
    """A network compiler whose steps raise ModelError if user code favours one symmetric name.

    The steps are otherwise the same as those of the base class.
    """

    def prepare(self, objects: ObjectRenamer | None) -> None:
        """Verify that the network's structure is symmetric. Call this before any handler runs.

        `objects` renames the states and messages of nodes that are mutable objects. It is None if
        all nodes are immutable. Swaps of adjacent names generate all permutations of a group.
        """
        if self.cuts is not None:  # symmetry is not verified in the middle of a handler
            raise SymmetryUnavailable("atomic_handlers=False does not support it")
        self.groups = [[name for name in self.nodes if name in g] for g in self.net.symmetric]
        swaps = [Swap(*pair, self.nodes, objects) for g in self.groups for pair in pairwise(g)]
        self.automorphisms = {swap: Automorphism(self, swap) for swap in swaps}
        self.handler_check = HandlerCheck(self)
        self.move_check = MoveCheck(self)
        self.timer_check = QueryCheck(swaps, "timers", super().timers)
        self.action_check = QueryCheck(swaps, "actions", super().actions)

    def react(
        self, node_name: str, state: NodeState, event: str, arguments: Inputs, connection: int = 0
    ) -> tuple[tuple[NodeState, Any], ...]:
        # Verify that the handler treats symmetric names alike. `with_clocks()` strips the timers'
        # clocks, which that check ignores.
        call = HandlerInput(node_name, state.with_clocks(), event, arguments, connection)
        self.handler_check.verify(call)
        return super().react(node_name, state, event, arguments, connection)

    def timers(self, state: Any) -> Mapping[str, float]:
        self.timer_check.verify(state.with_clocks())
        return super().timers(state)

    def actions(self, state: Any) -> tuple[Any, ...]:
        self.action_check.verify(state.with_clocks())
        return super().actions(state)

    def evaluate_move(self, move: Callable[[Any], object], argument: object) -> Change | str:
        self.move_check.verify((move, argument))
        return super().evaluate_move(move, argument)


class HandlerInput(NamedTuple):
    """The input of a handler."""

    node: str
    state: NodeState
    event: str
    arguments: tuple[Any, ...]
    connection: int

    def __str__(self) -> str:
        arguments = ", ".join(map(show, self.arguments))
        return f"{self.node}.{self.event}({arguments}) in {show(self.state.node)}"


class HandlerCheck(Equivariance):
    """Verifies that swapping two node names in a handler's input swaps them in its outcomes.

    Outcomes are compared as sets, disregarding any order of sends that nothing can observe.
    """

    def __init__(self, compiler: SymmetricCompiler) -> None:
        super().__init__([*compiler.automorphisms])
        self.compiler = compiler

    def key(self, argument: HandlerInput) -> Hashable:
        node, state, event, arguments, connection = argument
        return node, identity(state), event, identity(arguments), connection

    def rename(self, swap: Swap, argument: HandlerInput) -> HandlerInput:
        node, state, event, arguments, connection = argument
        # A timeout's only argument is a timer's name, which may contain a node's name as a word.
        arguments = (swap.timer(*arguments),) if event == "timeout" else swap(arguments)
        return HandlerInput(swap(node), swap(state), event, arguments, connection)

    def evaluate(self, argument: HandlerInput) -> Any:
        node, state, event, arguments, connection = argument
        try:
            # Call the base class, since the override would start another verification.
            return NetworkCompiler.react(self.compiler, node, state, event, arguments, connection)
        except HandlerError as error:
            return error

    def compare(
        self, swap: Swap, argument: HandlerInput, result: Any, image: HandlerInput, actual: Any
    ) -> None:
        """Raise ModelError unless `result`, renamed, equals `actual`.

        `result` holds the outcomes of the call `argument`, and `actual` those of `image`, the same
        call with the names swapped.
        """
        if self.summary(image.node, result, swap) != self.summary(image.node, actual, unchanged):
            example = f"{argument} {outcomes_text(result)}, but {image} {outcomes_text(actual)}"
            raise asymmetry(swap, example)

    def summary(self, node: str, outcomes: Any, rename: Callable[[Any], Any]) -> object:
        """Return a key for the renamed outcomes of a call, in which their order does not count."""
        if isinstance(outcomes, HandlerError):
            return failure_key(outcomes)
        return {
            (identity(rename(state)), self.sends_key(node, sends, rename) if sends else None)
            for state, sends in outcomes
        }

    def sends_key(self, node: str, sends: Sequence[Any], rename: Callable[[Any], Any]) -> Hashable:
        """Return a key for the renamed sends of a call, which ignores any unobservable order.

        A monitor, which is a node that holds history variables, can observe the order of sends to
        different nodes. If the call raised, the key describes only the exception.
        """
        # A Raised entry stands for an exception, and then only that failure is compared.
        for send in sends:
            if type(send) is Raised:
                return failure_key(send.error)
        sends = rename(tuple(sends))
        compiler = self.compiler
        order = compiler.send_orders[node]
        # A broadcast (to IN_RANGE) goes out in the order of names, which a swap would change.
        is_broadcast = any(isinstance(send, tuple) and send[0] == IN_RANGE for send in sends)
        if is_broadcast and len({*order.observed} - {node}) > 1:
            raise SymmetryUnavailable(
                "a monitor or a synchronous link sees that IN_RANGE sends in the order of names"
            )
        # A `Note` updates its receiver's ghost state within the same step. If it goes to a monitor
        # that also observes other sends, the monitor might see where the `Note` comes among them.
        is_interleaved = order.observed and any(
            type(send) is Note and send.to in compiler.monitors for send in sends
        )
        if is_interleaved or len(sends) < 2:
            return identity(sends)
        # Sort the sends. The argument True keeps the order of sends that take effect one by one.
        return identity(order.normalize(sends, True))


class QueryCheck(Equivariance):
    """Verifies that swapping two node names in a state swaps them in its timers or actions.

    `name` is "timers" or "actions", and `query` returns them for a state. Their order is ignored.
    """

    def __init__(self, swaps: Sequence[Swap], name: str, query: Callable[[Any], Any]) -> None:
        super().__init__(swaps)
        self.name = name
        self.query = query

    def key(self, argument: NodeState) -> Hashable:
        return identity(argument)

    def rename(self, swap: Swap, argument: NodeState) -> Any:
        return swap(argument)

    def evaluate(self, argument: NodeState) -> Any:
        """Return the timers or actions of the node state `argument`, or the error of the query.

        An error in the user's code is returned, not raised, so that `compare` can check that the
        renamed state fails in the same way.
        """
        try:
            return self.query(argument)
        except HandlerError as error:
            return error

    def compare(
        self, swap: Swap, argument: NodeState, result: Any, image: NodeState, actual: Any
    ) -> None:
        """Raise ModelError unless `result`, renamed, equals `actual`.

        `result` is the answer for the state `argument`, and `actual` that for the renamed state
        `image`.
        """
        # If either query raises, both must raise the same type of error at the same place.
        if isinstance(result, HandlerError) or isinstance(actual, HandlerError):
            commutes = failure_key(result) == failure_key(actual)
        elif self.name == "timers":
            commutes = {swap.timer(name): time for name, time in result.items()} == dict(actual)
        else:
            commutes = {*map(identity, map(swap, result))} == {*map(identity, actual)}
        if not commutes:
            raise asymmetry(
                swap,
                f"{self.name}() of {show(argument.node)} {result_text(result)}, but that of"
                f" {show(image.node)} {result_text(actual)}",
            )


class MoveCheck(Equivariance):
    """Verifies that a move's function and its counterpart under a swap make matching changes."""

    def __init__(self, compiler: SymmetricCompiler) -> None:
        super().__init__([*compiler.automorphisms])
        self.compiler = compiler

    def key(self, argument: MoveCall) -> Hashable:
        move, value = argument
        return id(move), identity(value)

    def rename(self, swap: Swap, argument: MoveCall) -> MoveCall:
        """Return the move's counterpart under the swap, with the renamed argument."""
        move, value = argument
        return self.compiler.automorphisms[swap].functions[id(move)], swap(value)

    def evaluate(self, argument: MoveCall) -> Change | str:
        return NetworkCompiler.evaluate_move(self.compiler, *argument)

    def compare(
        self,
        swap: Swap,
        argument: MoveCall,
        result: Change | str,
        image: MoveCall,
        actual: Change | str,
    ) -> None:
        """Raise ModelError unless `result`, renamed, equals `actual`.

        `result` comes from the call `argument`, and `actual` from the renamed call `image`. A
        string says why a move is disabled.
        """
        if self.summary(swap(result)) != self.summary(actual):
            first, second = (f"{move_text(move)}({show(v)})" for move, v in (argument, image))
            example = f"the move {first} {result_text(result)}, but {second} {result_text(actual)}"
            raise asymmetry(swap, example, UNIFORM_HINT)

    def summary(self, change: Change | str) -> str | None:
        """Return a key for a move's change; None if the move is disabled, for whatever reason."""
        if isinstance(change, str):
            return None
        # Only monitors and synchronous links can see the order of inputs to different nodes.
        if not (self.compiler.observers or self.compiler.policy.synchronous):
            # Sort the move's inputs to nodes by receiver. Inputs to the same receiver keep their
            # order.
            change = replace(change, tells=FIFO.normalize(change.tells, False))
        return identity(change)


def unchanged(value: Any) -> Any:
    return value


def failure_key(result: Any) -> tuple[Any, ...] | None:
    """Return the type and location of a handler's exception, or None for any other result."""
    if not isinstance(result, HandlerError):
        return None
    return type(result.error), getattr(result, "place", None)


def show(value: object) -> str:
    return shortened(repr(value) if isinstance(value, str) else stable_str(value))


def result_text(result: Any) -> str:
    if isinstance(result, HandlerError):
        return f"raises {type(result.error).__name__}"
    return f"returns {show(result)}"


def outcomes_text(outcomes: Any) -> str:
    """Describe what a handler call does, as in "gives … and sends …"."""
    if isinstance(outcomes, HandlerError):
        return result_text(outcomes)
    texts = (
        f"gives {show(state.node)}" + (f" and sends {', '.join(map(show, sends))}" if sends else "")
        for state, sends in outcomes
    )
    # A handler that defers its event, by returning LATER, has no outcomes and so an empty text.
    return shortened(" or ".join(texts)) or "returns LATER"
