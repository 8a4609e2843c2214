"""Where everything of a network lives: a slot for each node, and for each direction of a link."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, is_dataclass, replace
from functools import cache, cached_property, partial
from inspect import signature
from itertools import permutations
from typing import Any

from roamcheck.model.interface import SlotSpec, Value, extend
from roamcheck.model.network import ALL, Change, Crash, Move, Network, Restart, Tell, Walk
from roamcheck.spec.errors import (
    ModelError,
)
from roamcheck.spec.identity import attributes, identity, memoize, node_identity
from roamcheck.spec.mutation import MutationGuard
from roamcheck.spec.node import (
    METHODS,
    NodeState,
    call_timers,
    handler_error,
    method_of,
    missing_returns,
    misspelled_handlers,
    require_hashable,
    uncalled_handlers,
)
from roamcheck.spec.sends import FIFO, SendOrder
from roamcheck.spec.set_order import call_order_free

from .budget import NetworkBudget
from .channels import append_distinct, append_unordered
from .dialling import enqueue
from .validation import flatten_moves, validate_change, validate_keywords, validate_nodes

Channel = tuple[str, str]  # sender, receiver
# Identifies a slot. Besides a node, a channel and the constants below, there are ("back", u, v) for
# u's undelivered messages, ("fallen", u, v) for a disconnect that u has yet to detect, and ("wish",
# u, "") for u's link requests. Stored slot labels are derived from these tags.
SlotName = str | tuple[str, ...]
Accesses = tuple[list[SlotName], list[SlotName]]  # the slots read, and those appended to
BUDGET = ("left",)
GROUND = ("ground",)
ORIGIN = ("origin",)
MAX_REACTIONS = 10_000  # memoized handler calls
SINGLE = "may have several possible answers in receive, timeout and start alone"


@dataclass(frozen=True, slots=True)
class Origin:
    """The index of the initial state to which restarted nodes return."""

    index: int


def without_origin(state: tuple[Value, ...]) -> tuple[Value, ...]:
    """Return the state as trace files digest it; their header already names the initial state."""
    return state[:-1] if state and isinstance(state[-1], Origin) else state


class NodeLayout:
    """The slots and node semantics of a user-defined network. Raises ModelError if it is
    invalid.
    """

    def __init__(self, net: Network, has_dialling: bool = False, has_resets: bool = False) -> None:
        self.net, self.has_dialling = net, has_dialling
        self.reactions: dict[tuple[object, ...], tuple[tuple[NodeState, Any], ...]] = {}
        validate_keywords(net)
        initial_nodes = [net.nodes] if isinstance(net.nodes, Mapping) else list(net.nodes)
        if not initial_nodes or not initial_nodes[0]:
            raise ModelError("the network has no nodes: give a mapping from names to nodes")
        self.nodes: dict[str, Any] = dict(initial_nodes[0])
        self.initial_nodes = initial_nodes
        if any(nodes.keys() != self.nodes.keys() for nodes in initial_nodes):
            raise ModelError("the beginnings of a network have the same names, each with its node")
        for nodes in initial_nodes:
            validate_nodes(nodes)
        for kind in dict.fromkeys(type(node) for nodes in initial_nodes for node in nodes.values()):
            if is_dataclass(kind) and not kind.__dataclass_params__.frozen:  # type: ignore[attr-defined]
                raise ModelError(f"{kind.__name__} can change: write @dataclass(frozen=True)")
            for problem in (*misspelled_handlers(kind), *missing_returns(kind)):
                raise ModelError(problem)
            if not any(callable(getattr(kind, method, None)) for method in METHODS):
                raise ModelError(f"{kind.__name__} is no node: it has none of {', '.join(METHODS)}")
        for name, node in [item for nodes in initial_nodes for item in nodes.items()]:
            require_hashable(node, name)
            for problem in uncalled_handlers(node):
                raise ModelError(problem)
        self.moves, self.predecessors = flatten_moves(net.moves)
        self.may = list(net.may)
        self.links = self.initial_links()
        self.possible_peers = self.possible_neighbours()
        self.synchronous = self.synchronous_channels()
        walks = [move for move in (*self.moves, *self.may) if isinstance(move, Walk)]
        self.breakable_links = {frozenset((move.who, move.leaves)) for move in walks if move.leaves}
        if self.has_arbitrary_links:
            self.breakable_links = {frozenset(pair) for pair in permutations(self.nodes, 2)}
        receivers = {name for name in self.nodes if self.has_handler(name, "receive")}
        pairs = [(u, v) for u in self.nodes for v in self.possible_peers[u] if v in receivers]
        detects_separately = net.world == "real"
        # A synchronous link needs a channel only for messages sent while it is half-open.
        self.channels = [
            channel
            for channel in pairs
            if channel not in self.synchronous
            or (detects_separately and frozenset(channel) in self.breakable_links)
        ]
        self.return_channels = [
            (u, v)
            for u, v in self.channels
            if detects_separately
            and frozenset((u, v)) in self.breakable_links
            and self.has_handler(u, "returned")
        ]
        self.half_open_ends = [
            (u, v)
            for u in self.nodes
            for v in self.possible_peers[u]
            if detects_separately and frozenset((u, v)) in self.breakable_links
        ]
        self.monitors = [
            n for n in self.nodes if self.has_handler(n, "sent") or self.has_handler(n, "arrived")
        ]
        self.note_receivers = [name for name in self.nodes if self.has_handler(name, "noted")]
        has_budget = self.moves or any(
            0 < n < ALL
            for n in (net.at_most * bool(self.may), net.losses, net.duplicates, net.early)
        )
        moves = (*net.settles, *self.moves, *self.may)
        # `run` always sets `has_dialling`, and cannot rebuild the model when a node is reset.
        has_resets = has_resets or (
            has_dialling and not all(isinstance(move, Move) for move in moves)
        )
        self.origin_nodes = [
            name
            for name in self.nodes
            if (has_resets or Restart(name) in moves) and self.depends_on_origin(name)
        ]
        self.names: list[SlotName] = [
            *self.nodes,
            *self.channels,
            *(("back", *channel) for channel in self.return_channels),
            *(("fallen", *channel) for channel in self.half_open_ends),
            *((("wish", name, "") for name in self.nodes) if has_dialling else ()),
            *([GROUND] if net.ground is not None else []),
            *([BUDGET] if has_budget else []),
            *([ORIGIN] if self.origin_nodes else []),
        ]
        self.slot = {name: slot for slot, name in enumerate(self.names)}

    @property
    def channels_are_sets(self) -> bool:
        """Whether a channel holds each message once, as unlimited unordered duplicates allow."""
        return self.net.duplicates == ALL and self.net.order == "any"

    @property
    def is_fifo(self) -> bool:
        return self.net.order == "fifo"

    @property
    def has_arbitrary_links(self) -> bool:
        """Whether any two nodes may become linked, by dialling or by a function move."""
        functions = (*self.net.settles, *self.moves, *self.may)
        return self.has_dialling or any(not isinstance(move, Move) for move in functions)

    # ---- topology --------------------------------------------------------------------------------

    def has_handler(self, name: str, method: str) -> bool:
        """Return whether the node has this handler in at least one initial state."""
        return any(method_of(nodes[name], method) is not None for nodes in self.initial_nodes)

    def depends_on_origin(self, name: str) -> bool:
        """Return whether the node's state after a restart depends on the initial state."""
        return len({self.restart_key(nodes[name]) for nodes in self.initial_nodes}) > 1

    @staticmethod
    def restart_key(node: object) -> object:
        """Return a key that is equal for initial nodes that restart in the same state."""
        return None if method_of(node, "restart") else node_identity(node)

    def initial_links(self) -> dict[str, frozenset[str]]:
        """Return each node's initial neighbours, including the node itself."""
        pairs = permutations(self.nodes, 2) if self.net.links is None else list(self.net.links)
        neighbours = {name: {name} for name in self.nodes}
        for pair in pairs:
            if isinstance(pair, str) or len(pair) != 2:
                raise ModelError(f"links are pairs of names, such as ('a', 'b'), not {pair!r}")
            for name in pair:
                self.require_node(name, f"the link {pair!r}")
            neighbours[pair[0]].add(pair[1])
            neighbours[pair[1]].add(pair[0])
        return {name: frozenset(others) for name, others in neighbours.items()}

    def require_node(self, name: object, where: str) -> None:
        """Raise ModelError unless `name` is a node."""
        if name not in self.nodes:
            raise ModelError(f"{where}: there is no node {name!r}, only {', '.join(self.nodes)}")

    def possible_neighbours(self) -> dict[str, tuple[str, ...]]:
        """Return the nodes to which each node may ever be linked."""
        neighbours = {name: set(others) for name, others in self.links.items()}
        for move in (*self.moves, *self.may):
            for name in nodes_of_move(move):
                self.require_node(name, f"the move {move}")
            if isinstance(move, Walk) and move.joins is not None:
                neighbours[move.who].add(move.joins)
                neighbours[move.joins].add(move.who)
        if self.has_arbitrary_links:
            return {name: tuple(self.nodes) for name in self.nodes}
        return {name: tuple(v for v in self.nodes if v in neighbours[name]) for name in self.nodes}

    def states_before_start(self) -> Iterator[dict[SlotName, Any]]:
        """Yield the slot values of each initial state before `start` is called."""
        net = self.net
        moves = tuple(range(len(self.moves)))
        budget = NetworkBudget(moves, net.at_most, net.losses, net.duplicates, net.early)
        shared: dict[SlotName, Any] = dict.fromkeys(self.names, ())
        shared |= {name: False for name in self.names if has_tag(name, "fallen")}
        shared |= {
            name: value
            for name, value in ((BUDGET, budget), (GROUND, net.ground))
            if name in shared
        }
        origins: dict[object, Origin] = {}
        for index, nodes in enumerate(self.initial_nodes):
            if self.origin_nodes:
                key = tuple(self.restart_key(nodes[name]) for name in self.origin_nodes)
                shared[ORIGIN] = origins.setdefault(key, Origin(index))
            yield shared | {name: NodeState(node, self.links[name]) for name, node in nodes.items()}

    def synchronous_channels(self) -> frozenset[Channel]:
        """Return both directions of each `at_once` link."""
        for pair in self.net.at_once:
            if isinstance(pair, str) or len(pair) != 2:
                raise ModelError(f"at_once holds links, such as ('a', 'b'), not {pair!r}")
            for name in pair:
                self.require_node(name, f"at_once, {pair!r}")
        return frozenset(channel for u, v in self.net.at_once for channel in ((u, v), (v, u)))

    def synchronous_closure(self, *names: str) -> list[str]:
        """Return these nodes and all that they can reach over synchronous links."""
        reached = list(dict.fromkeys(names))
        for u in reached:  # the list grows during the loop
            reached += [v for v in self.nodes if (u, v) in self.synchronous and v not in reached]
        return reached

    def move_input_slot(self, move: Any) -> SlotName:
        """Return the slot that a function move's parameter names. Raises ModelError."""
        params = list(signature(move).parameters.values()) if callable(move) else []
        names = [p.name for p in params if p is params[0] or p.default is p.empty]
        if names == ["ground"] and (self.net.ground is not None or "ground" not in self.nodes):
            if self.net.ground is None:
                name = getattr(move, "__name__", move)
                raise ModelError(f"{name} asks for the ground, but the network has none")
            return GROUND
        if len(names) != 1 or names[0] not in self.nodes:
            raise ModelError(
                f"{move!r} is no move: a Move, or a function of `ground` or of one node"
            )
        return names[0]

    def evaluate_move(self, move: Callable[[Any], object], argument: object) -> Change | str:
        """Call a function move, and return its validated change or why it is disabled."""
        name, guard = getattr(move, "__name__", "happens"), MutationGuard(None, (move, argument))
        change = call_order_free(name, move, argument, change_key)
        guard.verify(name)
        if not isinstance(change, Change | str):
            raise ModelError(f"{name} answers {change!r}: a Change, or a text that says why not")
        if isinstance(change, Change):
            validate_change(change, name, self.nodes, GROUND in self.slot)
        return change

    def all_accesses(self) -> tuple[list[SlotName], list[SlotName]]:
        """Return the accesses of a step that may touch any node or link."""
        # A step writes back what it reads, so reading the budget would undo the step's own cost.
        reads = [name for name in self.names if name != BUDGET]
        requests = [name for name in self.names if has_tag(name, "wish")]
        return reads, [
            *self.channels,
            *(("back", *channel) for channel in self.return_channels),
            *requests,
            *self.observers,
        ]

    # ---- handlers --------------------------------------------------------------------------------

    @cached_property
    def send_orders(self) -> dict[str, SendOrder]:
        """By node, what the network can observe of the order of its sends."""
        is_monitored = any(self.has_handler(name, "sent") for name in self.nodes)
        return {
            u: SendOrder(
                self.is_fifo, {v for v in peers if is_monitored or (u, v) in self.synchronous}
            )
            for u, peers in self.possible_peers.items()
        }

    def react(
        self, node_name: str, state: NodeState, event: str, *arguments: Any
    ) -> tuple[tuple[NodeState, Any], ...]:
        """Return `Place.react` for this network, memoized by the identity of its inputs."""
        key = node_name, event, self.has_dialling, identity(state), *map(identity, arguments)
        if (outcomes := self.reactions.get(key)) is not None:
            return outcomes
        if len(self.reactions) >= MAX_REACTIONS:
            self.reactions.clear()
        try:
            outcomes = self.reactions[key] = state.react(
                node_name,
                event,
                *arguments,
                known=self.possible_peers[node_name],
                order=self.send_orders[node_name],
            )
        except RecursionError:
            if not self.has_handler(node_name, "returned"):
                raise
            raise ModelError(
                f"{node_name}.returned sends on and on to somebody who is no neighbour, so that it comes"
                " back for ever: keep it until a link opens"
            ) from None
        return outcomes

    def react_deterministically(
        self, node_name: str, state: NodeState, event: str, *arguments: Any
    ) -> tuple[NodeState, Any]:
        """Return a handler's only outcome. Raises ModelError if it has several."""
        outcomes = self.react(node_name, state, event, *arguments)
        if len(outcomes) != 1:
            raise ModelError(f"{node_name}.{event} has {len(outcomes)} answers; a node {SINGLE}")
        return outcomes[0]

    @cached_property
    def timers_of(self) -> Callable[[NodeState], Any]:
        return memoize(call_timers, MAX_REACTIONS)

    def timers(self, state: Any) -> Mapping[str, float]:
        """Return a node's active timers, in seconds by name."""
        has_timers = state.up and method_of(state.node, "timers") is not None
        try:
            timers = self.timers_of(state) if has_timers else {}
        except (Exception, SystemExit) as error:
            where = f"{type(state.node).__name__}.timers()"
            raise handler_error(where, state.node.timers, (), error) from error
        if not isinstance(timers, Mapping) or not all(isinstance(name, str) for name in timers):
            kind = type(state.node).__name__
            raise ModelError(f"{kind}.timers() answers {timers!r}: {{name: seconds}} is meant")
        return timers

    def restarted_state(self, name: str, state: Any, origin: Origin | None = None) -> Any:
        """Return a node's state after a restart."""
        if method_of(state.node, "restart") is None:
            return replace(state, node=self.initial_nodes[origin.index if origin else 0][name])
        restarted, sends = self.react_deterministically(name, state, "restart")
        if sends:
            raise ModelError(f"{name}.restart() sends {list(sends)}: let start() do it")
        return restarted

    def append_to_node(self, name: str, value: Value, calls: tuple[Any, ...]) -> Value:
        """Apply handler calls that were appended to a node's slot. They must not send."""
        state = self.wrap_node(name, value)
        for event, *arguments in calls:
            state, sends = self.react_deterministically(name, state, event, *arguments)
            if sends:
                raise ModelError(f"{name}.{event} sends {list(sends)}; it can only take note")
        return self.unwrap_node(state)  # type: ignore[no-any-return]

    def handler_accesses(self, node_name: str, sender: str | None = None) -> Accesses:
        """Return the slots that a node's handler may access, for a message of `sender` if given."""
        return self.change_accesses(Change(tells=[(node_name, None)]))

    def change_accesses(self, change: Change, move_input: Any = None) -> Accesses:
        """Return the slots that a change may access. `move_input` is the argument of its move."""
        now, later = self.split_by_detection(change.falls, change.cuts)
        now += [end for u, v in change.parts for end in ((u, v), (v, u))]
        pairs = [(actor, to) for actor, to, *_ in (*change.falls, *change.cuts, *change.opens)]
        involved = self.synchronous_closure(
            *(node_name for node_name, _ in now),
            *(end for pair in change.meets for end in pair),
            *(end for actor, to, *_ in change.opens for end in (actor, to)),
            *(actor for actor, *_ in change.follows),
            *(actor for actor, _ in change.failed_opens),
            *(to for to, _ in change.tells),
            *change.forgets,
        )
        pairs += [channel for channel in self.synchronous if channel[0] in involved]
        flags = [("fallen", *channel) for u, v in pairs for channel in ((u, v), (v, u))]
        channels = [channel for channel in self.channels if channel[0] in involved]
        requests = [("wish", name, "") for name in involved] if self.has_dialling else []
        returns = [("back", *channel) for channel in now]
        reset = [name for actor in change.forgets for name in (ORIGIN, *self.volatile_slots(actor))]
        reset += [end for end in later if end[0] in change.forgets]
        return [*involved, *now, *flags, *reset], [*channels, *requests, *returns, *self.observers]

    def split_by_detection(
        self, falls: Sequence[Channel], cuts: Sequence[Channel] = ()
    ) -> tuple[list[Channel], list[Channel]]:
        """Return the ends of failing links that detect it in this step, and those that do later."""
        both = [end for u, v in falls for end in ((u, v), (v, u))]
        cut = [end for u, v in cuts for end in ((u, v), (v, u))]
        later = [end for end in both if end not in falls] + cut
        later = [end for end in later if ("fallen", *end) in self.slot]
        return [end for end in (*both, *cut) if end not in later], later

    def volatile_slots(self, name: str) -> list[SlotName]:
        """Return the other slots that are cleared when a node loses its state."""
        return [
            ("wish", name, ""),
            *(("back", *channel) for channel in self.return_channels if channel[0] == name),
        ]

    # ---- values ----------------------------------------------------------------------------------

    caches_outcomes = True  # what a reaction has come to is kept
    calls_start = True  # on a node that a change has reset
    returns_in_flight = True  # what is under way on a link that falls comes back

    def is_returnable(self, message: Any) -> bool:
        """Return whether an undelivered message is queued for its sender's `returned`."""
        return True

    def after_graceful_close(self, message: Any) -> Any:
        """Return a message in flight as it will arrive after its link was closed gracefully."""
        return message

    def half_open_notes(self, node_name: str, other: str) -> list[Any]:
        """Return the auxiliary updates of a node whose link has gone down without its knowledge."""
        return []

    def wrap_node(self, name: SlotName, value: Any) -> Any:
        """Convert a slot's stored value to the object on which handlers are called."""
        return value

    def unwrap_node(self, value: Any) -> Any:
        """Undo `wrap_node`."""
        return value

    def move_argument(self, name: SlotName, value: Any) -> Any:
        """Return what a function move receives: the environment state, or a node's neighbours."""
        return value if name == GROUND else self.wrap_node(name, value).links - {name}

    @property
    def observers(self) -> list[str]:
        """The monitors and the nodes that accept notes."""
        return list(dict.fromkeys([*self.note_receivers, *self.monitors]))

    def append_function(
        self, name: SlotName, append_to_channel: Callable[..., Value]
    ) -> Callable[..., Value]:
        """Return the function that appends to a slot."""
        if isinstance(name, str):
            return partial(self.append_to_node, name)
        if has_tag(name, "wish"):
            return enqueue
        return append_to_channel if name in self.channels else extend

    @cache  # noqa: B019  # the layout lives as long as its model
    def slot_specs(self) -> tuple[SlotSpec, ...]:
        append = extend if self.net.order == "fifo" else append_unordered
        if self.channels_are_sets:
            append = partial(append_distinct, append)
        return tuple(
            SlotSpec(
                slot_label(name),
                self.append_function(name, append),
            )
            for name in self.names
        )


def change_key(change: object) -> str:
    """Encode a move's result, ignoring the order of its links and of different receivers."""
    if not isinstance(change, Change):
        return "disabled"
    parts = attributes(change)
    ground, tells = parts.pop("ground"), FIFO.normalize(parts.pop("tells"), False)
    return identity((ground, tells, [sorted(map(identity, part)) for part in parts.values()]))


def has_tag(name: SlotName, *tags: str) -> bool:
    """Return whether the slot is a bookkeeping slot with one of these tags."""
    return len(name) == 3 and not isinstance(name, str) and name[0] in tags


def nodes_of_move(move: Any) -> Iterator[str]:
    """Yield the nodes that a built-in move names."""
    match move:
        case Tell(who):
            yield who
        case Walk(who, leaves, joins):
            yield from (name for name in (who, leaves, joins) if name is not None)
        case Crash(who) | Restart(who):
            yield who
        case _:
            return


def slot_label(name: SlotName) -> str:
    """Return a slot's name as traces show it."""
    if isinstance(name, str):
        return name
    match name:
        case (u, v):
            return f"{u}→{v}"
        case ("wish", u, _):
            return f"(links of {u})"
        case (tag, u, v):
            return f"{tag} {u}→{v}"
    return f"({name[0]})"
