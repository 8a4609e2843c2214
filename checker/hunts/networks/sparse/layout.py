"""Run a large network without compiling it, so that a step costs about the same at any size.

Compiling lists every possible step and every slot. With 32 nodes that may all link up, there are
thousands of each. Here a step is built when a run first needs it. The state is a dict that omits
empty queues and cleared flags.

The steps reuse the compiler's `act` functions, so the rules of links are written only once. Only
`has_slot` and `transitions.py` duplicate the compiler's logic.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import cache
from typing import Any, NamedTuple

from roamcheck.checker.core.live.live_nodes import LiveState
from roamcheck.checker.core.live.networks import LiveCompiler
from roamcheck.model.compiler.budget import FaultBudget
from roamcheck.model.compiler.channels import append_unordered
from roamcheck.model.compiler.faults.changes import packed_change
from roamcheck.model.compiler.faults.common_clock import CommonClock
from roamcheck.model.compiler.faults.cuts import Cuts
from roamcheck.model.compiler.faults.partitions import Partitions
from roamcheck.model.compiler.guards import NetworkGuards
from roamcheck.model.compiler.layout import (
    ENVIRONMENT_SLOT,
    HALF_OPEN,
    Accesses,
    Channel,
    Inputs,
    LinkPolicy,
    NodeLayout,
    SlotName,
    has_tag,
    require_node,
)
from roamcheck.model.compiler.moves import function_name
from roamcheck.model.compiler.network_compiler import NetworkCompiler
from roamcheck.model.compiler.network_layout import answer_query, both_directions, is_history
from roamcheck.model.compiler.steps import Act, Cost, StepFactory
from roamcheck.model.compiler.validation import flatten_moves
from roamcheck.model.interface import Footprint, extend
from roamcheck.model.network import ALL, Change, Network
from roamcheck.model.runtime.live import RandomChoices
from roamcheck.nodes.calls.built_sets import BuiltOrders
from roamcheck.nodes.errors import raise_as_assertion
from roamcheck.nodes.guards.purity import Guards
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.learned import COMMON_CLOCK, READS_CLOCK, Learned, RebuildWith
from roamcheck.nodes.moments import Moment
from roamcheck.nodes.outcomes import HandlerCall
from roamcheck.nodes.recording import ACTIVE
from roamcheck.nodes.sends import FIFO, SendOrder
from roamcheck.nodes.snapshot import ObjectLayer, is_snapshot
from roamcheck.nodes.values.identity import SET, identity

from .handler_calls import HandlerCalls
from .slots import (
    BusyQueues,
    SlotNames,
    SparseCuts,
    SparsePartitions,
    SparseState,
    is_channel,
    is_further_lane,
)
from .tagged_clock import TaggedClock

# Allow parallel connections (lanes) from the start, so that adding more later changes no state. A
# search allows them only on demand.
LANES = Learned(parallel_connections=2)
ANY_CONNECTIONS = LANES | Learned(connection_numbers=10**9)
SPARSE_FAULTS: dict[Any, Any] = {
    CommonClock: TaggedClock,
    Partitions: SparsePartitions,
    Cuts: SparseCuts,
}


class SparseAction(NamedTuple):
    """An action of the compiler, before it is split into a step for each outcome."""

    act: Act
    cost: Cost | None = None
    takes: SlotName | None = None  # the queue whose head it removes
    selects: Channel | None = None  # the channel whose message is passed to `act`, not removed
    ordinal: int = 0  # in timed runs, identifies that message; 0 lets chance pick one


class ActionFactory(StepFactory):
    """Yields a `SparseAction` wherever the compiler's factory yields steps."""

    repeats_states = False

    def make_steps(
        self, action: str, arguments: Any, kind: Any, act: Act, *accesses: Any, **more: Any
    ) -> Iterator[Any]:
        yield SparseAction(act, more.get("cost"), more.get("takes"))

    def steps_per_message(
        self,
        channel: Channel,
        action: str,
        kind: Any,
        act: Act,
        accesses: Accesses,
        serves: SlotName | None,
        cost: Cost | None,
    ) -> Iterator[Any]:
        yield SparseAction(act, cost, selects=channel)

    def footprint(self, accesses: Accesses, takes: SlotName | None = None) -> Footprint:
        return Footprint()

    def with_dynamic_footprint(self, steps: Iterable[Any], selector: Any, select: Any) -> Any:
        return steps


class SparseLayout(LiveCompiler):
    """Builds a network's steps on demand, and calls handlers on ordinary mutable nodes.

    Setup takes time proportional to the nodes and links. A run starts with the first of
    `initial_nodes`. `peers` lists all possible neighbours of each node. Raises ModelError if a link
    names an unknown node.
    """

    keeps_delivered = False
    slot: Any
    channels: Any
    further_lanes: Any
    merger: Any = None  # set if class nodes may change their class
    trusts_moves = True  # whether the purity guards have analysed all code of the move functions
    trusts_properties = True  # the same for the property functions
    clock_guards: Guards | None = None  # the class nodes' guards, if the nodes may read a clock

    def __init__(
        self,
        net: Network,
        initial_nodes: list[Mapping[str, Any]],
        peers: Mapping[str, Collection[str]],
        objects: ObjectLayer,
        guards: NetworkGuards,
        choice_source: RandomChoices,
    ) -> None:
        # Skip the base constructors above `NodeLayout`, since they would list every slot.
        self.net = net
        self.initial_nodes = initial_nodes
        nodes = initial_nodes[0]
        self.links = neighbours(net, nodes)
        self.connections = net.connections
        self.late_accepts = net.late_accepts
        self.dials_dropped_here = set()
        self.possible_peers = peers  # type: ignore[assignment]
        self.objects = objects
        self.guards = self.ordering = guards
        self.choice_source = choice_source
        self.losses = FaultBudget(net, "losses")
        self.duplicates = FaultBudget(net, "duplicates")
        self.disconnects = FaultBudget(net, "disconnects")
        self.crashes = FaultBudget(net, "crashes")
        self.moves, self.predecessors = flatten_moves(net.moves)
        self.has_handler = cache(self.has_handler)  # type: ignore[method-assign]
        self.origin_nodes = []
        self.events_seen = set()
        self.handler_calls = HandlerCalls(choice_source.choose)
        self.reactions = {}
        self.deferred_timers = {}
        self.calls = []
        self.answered = None
        self.trigger = ()
        self.acting: str | None = None  # set if the current step only calls this node's handler
        self.vetted: set[str] = set()  # the move functions that have run once under purity guards
        self.now = 0  # in microseconds
        self.restarts: Mapping[str, int] = {}  # the time of each node's latest restart
        self.learned = ANY_CONNECTIONS if net.latency is None else ANY_CONNECTIONS | COMMON_CLOCK
        set_channels: Any = SlotNames(self.keeps_one_copy)
        policy = LinkPolicy(
            is_fifo=net.order == "fifo",
            synchronous=both_directions(net.synchronous),
            returns_in_flight=True,
            reports_losses=bool(net.return_lost),
            reports_drops=net.return_lost == "all",
            has_random_losses=self.losses.is_random,
            set_channels=set_channels,
            has_dialling=True,
        )
        monitors = [
            n for n in nodes if self.has_handler(n, "sent") or self.has_handler(n, "arrived")
        ]
        NodeLayout.__init__(self, nodes, [], policy, monitors)
        self.recorder = ACTIVE.value  # set if the run counts towards the coverage of a check
        self.copy_values = SparseState
        self.slot = SlotNames(cache(self.has_slot))
        self.rank = {name: position for position, name in enumerate(nodes)}
        self.shown = SparseState()
        self.channels = BusyQueues(is_channel, self)
        self.further_lanes = BusyQueues(is_further_lane, self)
        self.ended_queues = BusyQueues(lambda name: has_tag(name, "ended"), self)
        self.has_flags = net.world == "real" and net.transport == "link"
        self.note_receivers = [name for name in nodes if self.has_handler(name, "noted")]
        self.faults = [kind(self) for kind in self.fault_types()]
        self.fault_slots = {name: v for fault in self.faults for name, v in fault.slots().items()}
        self.clock = None if net.latency is None else self.fault(TaggedClock)
        self.factory = ActionFactory(self)
        self.append_to_channel: Callable[..., Any] = extend if policy.is_fifo else append_unordered
        self.appender = cache(self.appender)  # type: ignore[method-assign]

    def fault_types(self) -> list[Any]:
        return [SPARSE_FAULTS.get(kind, kind) for kind in super().fault_types()]

    def has_slot(self, name: Any) -> bool:
        if type(name) is str:
            return name in self.nodes
        if len(name) == 2:
            return self.can_receive(name[1])
        if name == ENVIRONMENT_SLOT:
            return self.net.environment is not None
        if name[0] in (HALF_OPEN, "back"):
            return self.has_flags and (name[0] != "back" or self.has_handler(name[1], "returned"))
        if name[0] == "wish" or name in self.fault_slots:
            return True
        return len(name) == 3 and any(fault.has_slot(*name) for fault in self.faults)

    def keeps_one_copy(self, channel: Channel) -> bool:
        has_coins = self.losses.is_random and self.losses.limit(*channel) == ALL
        return self.net.order == "any" and self.duplicates.limit(*channel) == ALL and not has_coins

    def possible_links(self, nodes: Iterable[str]) -> list[Channel]:
        """Return only the initial links. Other links get their slots on demand."""
        return [(u, v) for u in nodes for v in sorted(self.links[u]) if u < v]

    def learn(self, request: RebuildWith) -> None:
        """Add the parallel connection or handler that `request` asks for, without a new model."""
        if request.learned.has_opaque_clock:  # a run merges no states, so it keeps the time
            request = RebuildWith(READS_CLOCK)
        if self.learned | request.learned == self.learned:
            raise request
        self.learned |= request.learned
        if self.lanes > 1:
            self.lanes = self.learned.parallel_connections
        if self.merger is not None:
            self.merger.learned |= request.learned
            vars(self).pop("changing_nodes", None)
            self.has_handler.cache_clear()  # type: ignore[attr-defined]
            self.can_receive.cache_clear()
            self.slot.test.cache_clear()

    def nodes_with(self, handler: str) -> list[str]:
        """Return the nodes that have a handler, or may gain it."""
        return [name for name in self.nodes if self.merger or self.has_handler(name, handler)]

    def fault[F](self, kind: type[F]) -> F:
        return next(fault for fault in self.faults if isinstance(fault, kind))

    def handler_accesses(self, *_: Any) -> Accesses:
        return [], []

    change_accesses = all_accesses = handler_accesses  # type: ignore[assignment]

    def volatile_slots(self, name: str) -> list[SlotName]:
        return [("wish", name, ""), *(("back", name, peer) for peer in self.nodes)]

    # ---- handlers --------------------------------------------------------------------------------

    def listed(self, query: str, state: NodeState) -> Any:
        """Return a node's "timers" or "actions". Raises HandlerError."""
        return answer_query(query, state) if is_snapshot(state.node) else self.query(query, state)

    def actions(self, state: Any) -> Any:
        """Return `trigger`: the one action that the run has chosen for the current step."""
        return self.trigger

    def timers(self, state: Any) -> Any:
        if self.clock is None:
            return self.trigger
        node = state.node
        if type(node) is LiveState and state.up:
            if node.running_timers is None and not hasattr(node.kind, "timers"):
                node.restore()
                node.running_timers = node.live.timers
            if node.running_timers is not None:
                return node.running_timers
        return self.listed("timers", state)

    def react(
        self, node_name: str, state: NodeState, event: str, arguments: Inputs, connection: int = 0
    ) -> Any:
        self.handler_calls.count(node_name, event, arguments)
        if event == "noted" and is_history(state.node):
            self.see_note(node_name, arguments[0])
        call = HandlerCall(node_name, event, arguments, connection)
        if self.objects.has_clock:  # calls are not cached here, so the time can always be given
            call.time = self.moment(node_name)
        return state.respond(call, self.possible_peers[node_name], FIFO, self.call_directly)

    def reads_clock(self) -> bool:
        """Return whether a node or a property has read the clock in this run."""
        guards = self.clock_guards
        return guards is not None and (guards.has_read_clock or self.learned.clock_readers > 0)

    def moment(self, name: str) -> Moment:
        return self.now, self.restarts.get(name, -1)

    def time_of(self, name: str, state: NodeState) -> Moment | None:
        return self.moment(name) if self.reads_clock() else None

    def restarted_state(self, name: str, state: Any, origin: Any = None) -> Any:
        self.restarts = {**self.restarts, name: self.now}
        return super().restarted_state(name, state, origin)

    def evaluate_move(self, move: Callable[[Any], object], argument: object) -> Change | str:
        """Call a move function, and return its change or its reason for refusing.

        The call is checked for side effects. With `trusts_moves`, later calls skip that check
        unless their argument contains a set, or they read the order of another.
        """
        name = function_name(move)
        if name in self.vetted and SET not in identity(argument):
            seen = BuiltOrders(identity)
            change = call_vetted(seen, move, argument)
            if not seen.loops:
                return packed_change(self, name, change)
        if self.trusts_moves:
            self.vetted.add(name)
        return super().evaluate_move(move, argument)

    def refuses(self, move: Callable[[Any], object], argument: object) -> bool:
        if function_name(move) in self.vetted:
            seen = BuiltOrders(identity)
            change = call_vetted(seen, move, argument)
            if not seen.loops:
                return isinstance(change, str)
        return isinstance(self.evaluate_move(move, argument), str)

    def call_directly(self, call: HandlerCall, node: Any, order: SendOrder) -> Sequence[Any]:
        if is_snapshot(node) and call.event in ("receive", "timeout") and self.answered is None:
            return self.handler_calls.call_live(call, node)  # type: ignore[arg-type]
        return super().call_directly(call, node, order)


class GuardedLayout(SparseLayout):
    """A layout that calls handlers as a full search does: on snapshots, with purity guards.

    It tries every iteration order of sets, and picks one outcome.
    """

    trusts_moves = False
    trusts_properties = False

    def react(
        self, node_name: str, state: NodeState, event: str, arguments: Inputs, connection: int = 0
    ) -> Any:
        self.handler_calls.count(node_name, event, arguments)
        return self.tried(
            NetworkCompiler.react(self, node_name, state, event, arguments, connection)
        )

    def listed(self, query: str, state: NodeState) -> Any:
        return self.query(query, state)


def neighbours(net: Network, nodes: Collection[str]) -> dict[str, frozenset[str]]:
    near = {name: {name} for name in nodes}
    for link in net.initial_links():
        for end, other in (link, link[::-1]):
            if end not in near:
                require_node(end, near, f"{link!r} in links")
            near[end].add(other)
    return {name: frozenset(peers) for name, peers in near.items()}


def call_vetted(seen: BuiltOrders, move: Callable[[Any], object], argument: object) -> object:
    """Call a move without its guards, and record in `seen` the orders of sets that it reads."""
    try:
        return seen.run(move, argument)
    except BaseException as error:
        raise_as_assertion(error)
        raise
