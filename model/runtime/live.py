"""Define the interfaces for running nodes as ordinary (*live*) objects, outside the checker.

The checker works on frozen copies of nodes, caches handler calls and explores every choice. A
simulated or real run instead calls each handler once, lets it change its node in place, and chooses
at random. `model/classes/running.py` implements `LiveSnapshot`.
"""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Protocol

from roamcheck.model.compiler.execution import StepExecution
from roamcheck.model.compiler.layout import Channel, NodeLayout, SlotName
from roamcheck.model.compiler.network_compiler import NetworkCompiler
from roamcheck.model.compiler.network_layout import answer_query
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.sends import Close, Send
from roamcheck.nodes.snapshot import Snapshot

from .readings import Reading


class RandomSource(Protocol):
    """A random number generator, such as `random.Random`, which the caller must supply."""

    def randrange(self, stop: int, /) -> int: ...
    def choice(self, options: Sequence[Any], /) -> Any: ...
    def sample(self, options: Sequence[Any], count: int, /) -> list[Any]: ...


class RandomChoices:
    """Enumerates, in random order, all sequences of choices that a piece of code can make.

    A choice is the index of an option. Each run of the code follows a prefix of choices, and then
    chooses at random. Each option that a random choice skips becomes a new prefix.
    """

    def __init__(self, rng: RandomSource) -> None:
        self.rng = rng
        self.untried: list[tuple[int, ...]] = []
        self.prefix: tuple[int, ...] = ()
        self.taken: list[int] = []

    def runs(self, first: tuple[int, ...] = ()) -> Iterator[None]:
        """Set up the next prefix and yield, so that the caller can run the code once with it.

        Ends when all sequences of choices that start with `first` have been tried.
        """
        untried: list[tuple[int, ...]] = [first]
        while untried:
            self.prefix = untried.pop(self.rng.randrange(len(untried)))
            self.untried = untried
            self.taken = []
            yield

    def choose(self, options: Sequence[Any], drawn: int | None = None) -> int:
        """Return the index of the option to take.

        Follow the prefix while it lasts. After that, take `drawn` if given, or a random index.
        """
        taken = self.taken
        if len(taken) < len(self.prefix):
            index = self.prefix[len(taken)] % len(options)
        else:
            index = self.rng.randrange(len(options)) if drawn is None else drawn
            self.untried += [(*taken, other) for other in range(len(options)) if other != index]
        taken.append(index)
        return index


class LiveSnapshot(Snapshot):
    """The state of a mutable node in a real or simulated run, where each handler call runs once."""

    may_draw = False

    @abstractmethod
    def launch(
        self, rng: RandomSource, uses_stubs: bool, readings: list[Reading], draw_seed: int
    ) -> LiveSnapshot:
        """Build a new object, and return its state after `__init__`.

        `rng` makes its random choices. With `uses_stubs`, the functions that its class replaces
        during a check are replaced here too. What it reads from clocks is appended to `readings`.
        `draw_seed` gives the values of its draws.
        """


class TcpStart(StepExecution):
    """Runs the `start` handlers over TCP. Only the initial links exist, as connection number 0."""

    def require_numbered_connections(self, node: str, send: Send | Close) -> None:
        return

    def put_on_channel(self, channel: Channel, message: object, connection: int | None) -> None:
        if connection is None or (connection == 0 and channel[0] != channel[1]):
            self.append(channel, message)


class SocketLayout(NetworkCompiler):
    """A compiled network with no state for faults or time. Real sockets and clocks supply them."""

    def fault_types(self) -> tuple[()]:
        return ()

    def begin_step(self, values: Mapping[SlotName, Any]) -> StepExecution:
        return (TcpStart if self.net.transport == "tcp" else StepExecution)(self, values)


class LiveLayout(SocketLayout):
    """A compiled network that caches no calls, because a live object must see every call."""

    max_reactions = 0

    def query(self, event: str, state: NodeState) -> Any:
        return answer_query(event, state.with_clocks())


def node_classes(layout: NodeLayout) -> set[Any]:
    """Return the subclasses of `Node` that a network uses."""
    initial = layout.initial_nodes if isinstance(layout, NetworkCompiler) else []
    return {node.kind for nodes in initial for node in nodes.values() if isinstance(node, Snapshot)}


def may_draw(layout: NodeLayout) -> bool:
    """Return whether the code of a real run's nodes names a source of random values."""
    initial = layout.initial_nodes if isinstance(layout, NetworkCompiler) else []
    nodes = (node for each in initial for node in each.values())
    return any(isinstance(node, LiveSnapshot) and node.may_draw for node in nodes)


def stub_names(layout: NodeLayout) -> tuple[str, ...]:
    """Return the names of the functions that are replaced by stubs during a check."""
    return tuple(sorted({name for kind in node_classes(layout) for name in kind.stubs}))
