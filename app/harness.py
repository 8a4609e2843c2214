"""Build one node and call its handlers in a plain unit test."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from contextlib import nullcontext
from dataclasses import replace
from functools import partial
from math import inf
from typing import Any

from roamcheck.model.classes.live import Chooser, LiveNode
from roamcheck.model.classes.lowering import ClassNodes
from roamcheck.model.compiler.validation import validate_network
from roamcheck.model.network import Network
from roamcheck.nodes.calls.frozen_calls import handler_outcomes
from roamcheck.nodes.class_node import Blueprint, has_handler
from roamcheck.nodes.clock import GAIN, SECOND, ClockSource
from roamcheck.nodes.errors import HandlerError, UsageError
from roamcheck.nodes.handlers import ACTION_PARAMETERS, METHODS, QUERIES, REQUIRED_HANDLERS
from roamcheck.nodes.interface import call_query, method_of
from roamcheck.nodes.outcomes import CONNECTION_EVENTS, LATER, HandlerCall
from roamcheck.nodes.sends import Note, ResetTimer, Send
from roamcheck.nodes.snapshot import unpack

EVENTS = tuple(name for name in (*METHODS, *ACTION_PARAMETERS) if name not in QUERIES)


class Harness[N]:
    """A node without a network, whose handlers a unit test can call.

        voter = Harness(Voter(), name="v")
        assert voter.receive("a", 1) == [("a", {"vote": 1})]
        assert voter.node.votes == {1: "a"}

    The node's `__init__` runs at once, and its `start` only when you call it. Each handler call
    returns what the handler sends. If the handler defers the event, its changes are discarded and
    the call returns LATER.

    `choices` lists the values that successive calls of `self.choose` return. The default is the
    first option. For a frozen (immutable) node, `choices` holds the index of the yielded
    alternative to take.

    Args:
        node: A class node or a frozen node, as a `Network` takes it. It cannot be a program.
        name: The node's name.
        stubs: Whether the stubs of the node's class apply.
    """

    def __init__(self, node: N, name: str = "node", *, stubs: bool = False) -> None:
        if isinstance(node, type):
            raise UsageError(f"expected a node, got a class; write Harness({node.__name__}())")
        if isinstance(node, Blueprint):
            advice = "it has no handlers to call; put it in a Network, and use `check`"
            node.kind.__runtime__.require_plain(node.kind, "Harness", advice)
        self.name = name
        self._clock: ManualClock | None = None
        # Calling a `Node` subclass returns a `Blueprint`, from which the mutable node is built. Any
        # other node is immutable, and its handlers return its next state.
        self._subject = (
            ClassSubject(name, node, stubs)
            if isinstance(node, Blueprint)
            else FrozenSubject(name, node)
        )

    @property
    def node(self) -> N:
        """The node in its current state."""
        return self._subject.node  # type: ignore[return-value]

    @property
    def timers(self) -> dict[str, float | tuple[float, float]]:
        """The durations of the active timers, by name."""
        return dict(self._subject.query("timers"))

    @property
    def actions(self) -> list[Any]:
        """The currently enabled application actions."""
        return [*map(unpack, self._subject.query("actions"))]

    def start(self, *, choices: Iterable[Any] = ()) -> list[Any]:
        """Call `start`, if the node has it."""
        return self.call("start", choices=choices)

    def receive(
        self, sender: str | None, message: Any, *, connection: int = 0, choices: Iterable[Any] = ()
    ) -> list[Any]:
        """Deliver a copy of `message` from `sender`, on the TCP connection with this number."""
        return self.call("receive", sender, message, connection=connection, choices=choices)

    def timeout(self, name: str, *, choices: Iterable[Any] = ()) -> list[Any]:
        """Fire a timer. Raises UsageError unless it is active."""
        if name not in self.timers:
            raise UsageError(f"{self.name} has no timer {name!r}; its timers are {[*self.timers]}")
        return self.call("timeout", name, choices=choices)

    def act(self, action: Any, *, choices: Iterable[Any] = ()) -> list[Any]:
        """Perform an application action. Raises UsageError unless `actions` lists it."""
        subject = self._subject
        # Accept an action that equals an enabled one either as an object or in its frozen form.
        if action not in self.actions and subject.pack(action) not in subject.query("actions"):
            raise UsageError(
                f"{self.name} does not offer {action!r}; its actions are {self.actions}"
            )
        return self.call("act", action, choices=choices)

    def wait(self, seconds: float) -> None:
        """Advance the clocks that handlers read by `seconds`, without sleeping. No timer fires.

        Handlers read the real clocks until the first `wait`. From then on only `wait` advances the
        clocks, and `restart` resets the monotonic ones.
        """
        if type(seconds) not in (int, float) or not 0 <= seconds < inf:
            raise UsageError(f"wait needs a finite number of seconds >= 0, got {seconds!r}")
        self._clock = self._clock or ManualClock()
        self._clock.advance(seconds)

    def restart(self, *, choices: Iterable[Any] = ()) -> list[Any]:
        """Crash the node, rebuild it with its durable state, and call `start`."""
        self.call("restart")
        return self.start(choices=choices)

    def call(
        self, handler: str, *arguments: Any, connection: int = 0, choices: Iterable[Any] = ()
    ) -> list[Any]:
        """Call any handler, as in `call("link_down", "b")`, and return the list of its sends.

        If the handler defers the event, return the constant `LATER` instead. The handler's
        exceptions propagate. `connection` is passed to the handler only if it has a parameter of
        that name.
        """
        if handler not in EVENTS:
            raise UsageError(f"{handler!r} is not a handler; expected one of {', '.join(EVENTS)}")
        if type(connection) is not int or connection < 0:
            raise UsageError(f"connection must be a non-negative integer, got {connection!r}")
        if connection and handler not in CONNECTION_EVENTS:
            raise UsageError(f"{handler} has no connection; only {', '.join(CONNECTION_EVENTS)} do")
        subject = self._subject
        # The handler's nondeterministic choices consume these values, and must use them all.
        remaining = deque(choices)
        call = HandlerCall(self.name, handler, (*map(subject.pack, arguments),), connection)
        sends: Sequence[Any] | None = ()
        if handler == "restart" and self._clock:
            self._clock.reboot()
        if subject.has_handler(handler):
            with self._clock or nullcontext():
                sends = subject.react(call, partial(next_choice, call, remaining))
        elif handler in REQUIRED_HANDLERS:
            raise UsageError(f"{type(self.node).__name__} has no method `{handler}`")
        if remaining:
            raise UsageError(f"{call} did not use the choices {[*remaining]}")
        # None means that the handler deferred the event. A missing optional handler sends nothing.
        return LATER if sends is None else [*map(unpack_send, sends)]


class ManualClock(ClockSource):
    """Fake clocks that only the test advances.

    They start from the real time, because the node may already have read the real clocks.
    """

    def __init__(self) -> None:
        self.nanoseconds = {
            "time": time.time_ns(),
            "monotonic": time.monotonic_ns(),
            "perf_counter": time.perf_counter_ns(),
        }

    def advance(self, seconds: float) -> None:
        passed = round(seconds * SECOND)
        for name in self.nanoseconds:
            self.nanoseconds[name] += passed + passed // GAIN

    def reboot(self) -> None:
        self.nanoseconds.update(monotonic=SECOND, perf_counter=SECOND)  # not 0, which is falsy

    def answer(self, name: str, real: Callable[[], float], is_used: bool) -> float:
        reading = self.nanoseconds[name.removesuffix("_ns")]
        return reading if name.endswith("_ns") else reading / SECOND


class ClassSubject(LiveNode):
    """A mutable node under test: an instance of a `Node` subclass."""

    def __init__(self, name: str, blueprint: Blueprint, uses_stubs: bool) -> None:
        """Build the node as the only one of a network. `blueprint` has its class and arguments.

        With `uses_stubs`, the functions that the class replaces for checking are replaced here too.
        """
        classes = ClassNodes(Network({name: blueprint}), merges_dicts=False)
        super().__init__(classes.define(name, blueprint), uses_stubs)

    def pack(self, message: Any) -> Any:
        """Return the frozen form in which a message travels between nodes."""
        return self.definition.packer.pack(message)

    def has_handler(self, event: str) -> bool:
        return has_handler(self.definition.kind, event)

    def react(self, call: HandlerCall, chooser: Chooser) -> Sequence[Any] | None:
        """Run a handler and return its sends; if it defers, undo its changes and return None.

        `chooser` returns the index of the option to take at each nondeterministic choice.
        """
        before = self.rewind_point()  # the test may have changed the node since the last call
        effects = self.handle(call, chooser)
        if effects is None:
            self.rewind(before, call)
            return None
        # Requests to restart a timer are listed among the sends, but are not messages.
        return [send for send in effects.sends if not isinstance(send, ResetTimer)]


class FrozenSubject:
    """An immutable node under test. Its handlers return its next state and its sends."""

    def __init__(self, name: str, node: Any) -> None:
        validate_network(Network({name: node}))  # raises if the node is not well formed
        self.node = self.initial = node  # the current state, and the one after a restart

    def pack(self, message: Any) -> Any:
        return message

    def has_handler(self, event: str) -> bool:
        # Every node can restart: without a handler, it returns to its initial state.
        return event == "restart" or method_of(self.node, event) is not None

    def query(self, name: str) -> Any:
        """Return the node's "timers" or "actions", as `name` says; () if it has no such method."""
        return call_query(self.node, name) if self.has_handler(name) else ()

    def react(self, call: HandlerCall, chooser: Chooser) -> Sequence[Any] | None:
        """Run a handler and return the chosen alternative's sends, or None if it defers."""
        # Without a `restart` handler, the node returns to its initial state.
        if call.event == "restart" and method_of(self.node, "restart") is None:
            self.node = self.initial
            return ()
        try:
            outcomes = handler_outcomes(call, self.node)
        except HandlerError as failure:
            raise failure.error from None  # the test expects the handler's own exception
        if not outcomes:
            return None
        # Each outcome is a (next state, sends) pair, and `chooser` returns the index of one.
        self.node, sends = outcomes[chooser(range(len(outcomes)))]
        return sends


def next_choice(call: HandlerCall, remaining: deque[Any], options: Sequence[Any]) -> int:
    """Take the test's next choice from `remaining`, and return its index in `options`.

    Return 0 if none remains. An invalid choice raises UsageError and stays in `remaining`, so that
    it is reported as unused even if the handler catches the error.
    """
    if remaining and remaining[0] not in options:
        raise UsageError(f"{call}: the choice {remaining[0]!r} is not among {[*options]}")
    return options.index(remaining.popleft()) if remaining else 0


def unpack_send(send: Any) -> Any:
    """Return a send with its frozen message turned back into an ordinary object."""
    # A send is a (receiver, message) pair, a `Send`, a `Note`, or a request without a message.
    if isinstance(send, Note):
        return replace(send, word=unpack(send.word))
    if isinstance(send, Send):
        return replace(send, message=unpack(send.message))
    return (send[0], unpack(send[1])) if isinstance(send, tuple) else send
