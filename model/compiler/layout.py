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
    Place,
    call_timers,
    dropped,
    handler_error,
    method_of,
    misspelt,
    see_that_it_is_frozen,
    uncalled_handlers,
)
from roamcheck.spec.sends import FIFO, SendOrder
from roamcheck.spec.set_order import call_order_free

from .budget import Left
from .channels import in_any_order, once_each
from .dialling import enqueue
from .validation import listed, see_to_nodes, see_to_words, validate_change

Way = tuple[str, str]  # sender, to
Name = str | tuple[str, ...]  # of a slot: a node, a way, ("back", u, v), ("fallen", u, v), LEFT
Touched = tuple[list[Name], list[Name]]  # what is read, and to what words are added
LEFT = ("left",)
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


class Places:
    """Who is there and who may ever meet.  Raises ModelError for a network that means nothing."""

    def __init__(self, net: Network, relinks: bool = False, forgets: bool = False) -> None:
        self.net, self.relinks = net, relinks  # whether nodes change their links by themselves
        self.reactions: dict[tuple[object, ...], tuple[tuple[Place, Any], ...]] = {}
        see_to_words(net)
        beginnings = [net.nodes] if isinstance(net.nodes, Mapping) else list(net.nodes)
        if not beginnings or not beginnings[0]:
            raise ModelError("the network has no nodes: give a mapping from names to nodes")
        self.nodes: dict[str, Any] = dict(beginnings[0])
        self.first = beginnings
        if any(nodes.keys() != self.nodes.keys() for nodes in beginnings):
            raise ModelError("the beginnings of a network have the same names, each with its node")
        for nodes in beginnings:
            see_to_nodes(nodes)
        for kind in dict.fromkeys(type(node) for nodes in beginnings for node in nodes.values()):
            if is_dataclass(kind) and not kind.__dataclass_params__.frozen:  # type: ignore[attr-defined]
                raise ModelError(f"{kind.__name__} can change: write @dataclass(frozen=True)")
            for wrong in (*misspelt(kind), *dropped(kind)):
                raise ModelError(wrong)
            if not any(callable(getattr(kind, method, None)) for method in METHODS):
                raise ModelError(f"{kind.__name__} is no node: it has none of {', '.join(METHODS)}")
        for name, node in [one for nodes in beginnings for one in nodes.items()]:
            see_that_it_is_frozen(node, name)
            for wrong in uncalled_handlers(node):
                raise ModelError(wrong)
        self.moves, self.before = listed(net.moves)
        self.may = list(net.may)
        self.links = self.first_links()
        self.ever = self.possible_neighbours()
        self.at_once = self.passing_at_once()
        walks = [move for move in (*self.moves, *self.may) if isinstance(move, Walk)]
        self.falls = {frozenset((move.who, move.leaves)) for move in walks if move.leaves}
        if self.free:
            self.falls = {frozenset(pair) for pair in permutations(self.nodes, 2)}
        hears = {name for name in self.nodes if self.has(name, "receive")}
        ways = [(u, v) for u in self.nodes for v in self.ever[u] if v in hears]
        apart = net.world == "real"
        # Where messages pass at once, only those that a link loses ever lie on it.
        self.channels = [
            way
            for way in ways
            if way not in self.at_once or (apart and frozenset(way) in self.falls)
        ]
        self.back = [
            (u, v)
            for u, v in self.channels
            if apart and frozenset((u, v)) in self.falls and self.has(u, "returned")
        ]
        self.fallen = [
            (u, v)
            for u in self.nodes
            for v in self.ever[u]
            if apart and frozenset((u, v)) in self.falls
        ]
        self.witnesses = [n for n in self.nodes if self.has(n, "sent") or self.has(n, "arrived")]
        self.noted = [name for name in self.nodes if self.has(name, "noted")]
        counted = self.moves or any(
            0 < n < ALL
            for n in (net.at_most * bool(self.may), net.losses, net.duplicates, net.early)
        )
        moves = (*net.settles, *self.moves, *self.may)
        # `run` always sets `relinks`, and cannot rebuild the model when a move resets a node.
        forgets = forgets or (relinks and not all(isinstance(move, Move) for move in moves))
        self.origin_nodes = [
            name
            for name in self.nodes
            if (forgets or Restart(name) in moves) and self.depends_on_origin(name)
        ]
        self.names: list[Name] = [
            *self.nodes,
            *self.channels,
            *(("back", *way) for way in self.back),
            *(("fallen", *way) for way in self.fallen),
            *((("wish", name, "") for name in self.nodes) if relinks else ()),
            *([GROUND] if net.ground is not None else []),
            *([LEFT] if counted else []),
            *([ORIGIN] if self.origin_nodes else []),
        ]
        self.slot = {name: slot for slot, name in enumerate(self.names)}

    @property
    def channels_are_sets(self) -> bool:
        """Whether a channel holds each message once, as unlimited unordered duplicates allow."""
        return self.net.duplicates == ALL and self.net.order == "any"

    @property
    def in_order(self) -> bool:
        """Messages arrive in the order in which they were sent."""
        return self.net.order == "fifo"

    @property
    def free(self) -> bool:
        """Anybody may ever be linked with anybody."""
        functions = (*self.net.settles, *self.moves, *self.may)
        return self.relinks or any(not isinstance(move, Move) for move in functions)

    # ---- who is there ----------------------------------------------------------------------------

    def has(self, name: str, method: str) -> bool:
        """Some node that ever bears this name has the method."""
        return any(method_of(nodes[name], method) is not None for nodes in self.first)

    def depends_on_origin(self, name: str) -> bool:
        """Return whether the node's state after a restart depends on the initial state."""
        return len({self.restart_key(nodes[name]) for nodes in self.first}) > 1

    @staticmethod
    def restart_key(node: object) -> object:
        """Return a key that is equal for initial nodes that restart in the same state."""
        return None if method_of(node, "restart") else node_identity(node)

    def first_links(self) -> dict[str, frozenset[str]]:
        """The neighbours of each node at the beginning; each is its own."""
        pairs = permutations(self.nodes, 2) if self.net.links is None else list(self.net.links)
        found = {name: {name} for name in self.nodes}
        for pair in pairs:
            if isinstance(pair, str) or len(pair) != 2:
                raise ModelError(f"links are pairs of names, such as ('a', 'b'), not {pair!r}")
            for name in pair:
                self.see_that_it_is_there(name, f"the link {pair!r}")
            found[pair[0]].add(pair[1])
            found[pair[1]].add(pair[0])
        return {name: frozenset(others) for name, others in found.items()}

    def see_that_it_is_there(self, name: object, where: str) -> None:
        """Raises ModelError for a name that nobody bears."""
        if name not in self.nodes:
            raise ModelError(f"{where}: there is no node {name!r}, only {', '.join(self.nodes)}")

    def possible_neighbours(self) -> dict[str, tuple[str, ...]]:
        """Whom each node may ever be linked with."""
        found = {name: set(others) for name, others in self.links.items()}
        for move in (*self.moves, *self.may):
            for name in ends_of(move):
                self.see_that_it_is_there(name, f"the move {move}")
            if isinstance(move, Walk) and move.joins is not None:
                found[move.who].add(move.joins)
                found[move.joins].add(move.who)
        if self.free:
            return {name: tuple(self.nodes) for name in self.nodes}
        return {name: tuple(v for v in self.nodes if v in found[name]) for name in self.nodes}

    def beginnings(self) -> Iterator[dict[Name, Any]]:
        """What the slots hold before anybody has done anything."""
        net = self.net
        moves = tuple(range(len(self.moves)))
        left = Left(moves, net.at_most, net.losses, net.duplicates, net.early)
        rest: dict[Name, Any] = dict.fromkeys(self.names, ())
        rest |= {name: False for name in self.names if is_of(name, "fallen")}
        rest |= {
            name: value for name, value in ((LEFT, left), (GROUND, net.ground)) if name in rest
        }
        origins: dict[object, Origin] = {}
        for index, nodes in enumerate(self.first):
            if self.origin_nodes:
                key = tuple(self.restart_key(nodes[name]) for name in self.origin_nodes)
                rest[ORIGIN] = origins.setdefault(key, Origin(index))
            yield rest | {name: Place(node, self.links[name]) for name, node in nodes.items()}

    def passing_at_once(self) -> frozenset[Way]:
        """Both ways of the links whose messages are handled in the step that sends them."""
        for pair in self.net.at_once:
            if isinstance(pair, str) or len(pair) != 2:
                raise ModelError(f"at_once holds links, such as ('a', 'b'), not {pair!r}")
            for name in pair:
                self.see_that_it_is_there(name, f"at_once, {pair!r}")
        return frozenset(way for u, v in self.net.at_once for way in ((u, v), (v, u)))

    def company(self, *who: str) -> list[str]:
        """These, and all who may have to react in the same step."""
        found = list(dict.fromkeys(who))
        for u in found:  # which grows meanwhile
            found += [v for v in self.nodes if (u, v) in self.at_once and v not in found]
        return found

    def asked_by(self, how: Any) -> Name:
        """What a move that is a function looks at."""
        params = list(signature(how).parameters.values()) if callable(how) else []
        names = [p.name for p in params if p is params[0] or p.default is p.empty]
        if names == ["ground"] and (self.net.ground is not None or "ground" not in self.nodes):
            if self.net.ground is None:
                name = getattr(how, "__name__", how)
                raise ModelError(f"{name} asks for the ground, but the network has none")
            return GROUND
        if len(names) != 1 or names[0] not in self.nodes:
            raise ModelError(
                f"{how!r} is no move: a Move, or a function of `ground` or of one node"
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

    def everything(self) -> tuple[list[Name], list[Name]]:
        """All that can be read, and all to which something can be added."""
        # A step writes back what it reads, so reading the budget would undo the step's own cost.
        reads = [name for name in self.names if name != LEFT]
        wishes = [name for name in self.names if is_of(name, "wish")]
        return reads, [*self.channels, *(("back", *way) for way in self.back), *wishes, *self.notes]

    # ---- what nodes do ---------------------------------------------------------------------------

    @cached_property
    def send_orders(self) -> dict[str, SendOrder]:
        """By node, what the network can observe of the order of its sends."""
        is_monitored = any(self.has(name, "sent") for name in self.nodes)
        return {
            u: SendOrder(
                self.in_order, {v for v in peers if is_monitored or (u, v) in self.at_once}
            )
            for u, peers in self.ever.items()
        }

    def react(
        self, me: str, place: Place, event: str, *arguments: Any
    ) -> tuple[tuple[Place, Any], ...]:
        """Return `Place.react` for this network, memoized by the identity of its inputs."""
        key = me, event, self.relinks, identity(place), *map(identity, arguments)
        if (outcomes := self.reactions.get(key)) is not None:
            return outcomes
        if len(self.reactions) >= MAX_REACTIONS:
            self.reactions.clear()
        try:
            outcomes = self.reactions[key] = place.react(
                me, event, *arguments, known=self.ever[me], order=self.send_orders[me]
            )
        except RecursionError:
            if not self.has(me, "returned"):
                raise
            raise ModelError(
                f"{me}.returned sends on and on to somebody who is no neighbour, so that it comes"
                " back for ever: keep it until a link opens"
            ) from None
        return outcomes

    def once(self, me: str, place: Place, event: str, *arguments: Any) -> tuple[Place, Any]:
        """The only answer."""
        found = self.react(me, place, event, *arguments)
        if len(found) != 1:
            raise ModelError(f"{me}.{event} has {len(found)} answers; a node {SINGLE}")
        return found[0]

    @cached_property
    def timers_of(self) -> Callable[[Place], Any]:
        return memoize(call_timers, MAX_REACTIONS)

    def timers(self, place: Any) -> Mapping[str, float]:
        """What a node waits for."""
        waits = place.up and method_of(place.node, "timers") is not None
        try:
            found = self.timers_of(place) if waits else {}
        except (Exception, SystemExit) as error:
            where = f"{type(place.node).__name__}.timers()"
            raise handler_error(where, place.node.timers, (), error) from error
        if not isinstance(found, Mapping) or not all(isinstance(name, str) for name in found):
            kind = type(place.node).__name__
            raise ModelError(f"{kind}.timers() answers {found!r}: {{name: seconds}} is meant")
        return found

    def afresh(self, who: str, place: Any, origin: Origin | None = None) -> Any:
        """What a node begins with when it restarts."""
        if method_of(place.node, "restart") is None:
            return replace(place, node=self.first[origin.index if origin else 0][who])
        again, sends = self.once(who, place, "restart")
        if sends:
            raise ModelError(f"{who}.restart() sends {list(sends)}: let start() do it")
        return again

    def hear(self, name: str, value: Value, words: tuple[Any, ...]) -> Value:
        """How words are added to a node: it notes them, and says nothing."""
        place = self.dressed(name, value)
        for event, *arguments in words:
            place, sends = self.once(name, place, event, *arguments)
            if sends:
                raise ModelError(f"{name}.{event} sends {list(sends)}; it can only take note")
        return self.bare(place)  # type: ignore[no-any-return]

    def touches(self, me: str, by: str | None = None) -> Touched:
        """What a reaction of this node reads, and to what it may add; `by`: to whose message."""
        return self.touched(Change(tells=[(me, None)]))

    def touched(self, change: Change, asked: Any = None) -> Touched:
        """What a change reads, and to what it may add; `asked` is what it follows from."""
        now, later = self.ends(change.falls, change.cuts)
        now += [end for u, v in change.parts for end in ((u, v), (v, u))]
        pairs = [(who, to) for who, to, *_ in (*change.falls, *change.cuts, *change.opens)]
        company = self.company(
            *(me for me, _ in now),
            *(end for pair in change.meets for end in pair),
            *(end for who, to, *_ in change.opens for end in (who, to)),
            *(who for who, *_ in change.follows),
            *(who for who, _ in change.failed_opens),
            *(to for to, _ in change.tells),
            *change.forgets,
        )
        pairs += [way for way in self.at_once if way[0] in company]
        flags = [("fallen", *way) for u, v in pairs for way in ((u, v), (v, u))]
        ways = [way for way in self.channels if way[0] in company]
        wishes = [("wish", name, "") for name in company] if self.relinks else []
        back = [("back", *way) for way in now]
        reset = [name for who in change.forgets for name in (ORIGIN, *self.memory(who))]
        reset += [end for end in later if end[0] in change.forgets]
        return [*company, *now, *flags, *reset], [*ways, *wishes, *back, *self.notes]

    def ends(self, falls: Sequence[Way], cuts: Sequence[Way] = ()) -> tuple[list[Way], list[Way]]:
        """The ends of links that fall: those that notice at once, and those that notice later."""
        both = [end for u, v in falls for end in ((u, v), (v, u))]
        cut = [end for u, v in cuts for end in ((u, v), (v, u))]
        later = [end for end in both if end not in falls] + cut
        later = [end for end in later if ("fallen", *end) in self.slot]
        return [end for end in (*both, *cut) if end not in later], later

    def memory(self, who: str) -> list[Name]:
        """What is lost with a node's memory besides."""
        return [("wish", who, ""), *(("back", *way) for way in self.back if way[0] == who)]

    # ---- values ----------------------------------------------------------------------------------

    remembers = True  # what a reaction has come to is kept
    calls_start = True  # on a node that a change has reset
    returns = True  # what is under way on a link that falls comes back

    def comes_back(self, message: Any) -> bool:
        """The sender learns in a step of its own that it did not arrive."""
        return True

    def outdated(self, message: Any) -> Any:
        """What is under way between two who are neighbours no longer, and still arrives."""
        return message

    def unheard(self, me: str, other: str) -> list[Any]:
        """What a node notes of a link that has fallen, and that it takes for up."""
        return []

    def dressed(self, name: Name, value: Any) -> Any:
        """A slot's value as a step takes it: a node as a place."""
        return value

    def bare(self, value: Any) -> Any:
        """The slot's value again."""
        return value

    def seen(self, name: Name, value: Any) -> Any:
        """What a move is told of a slot: the ground, or a node's neighbours."""
        return value if name == GROUND else self.dressed(name, value).links - {name}

    @property
    def notes(self) -> list[str]:
        """The nodes that take note of what others do."""
        return list(dict.fromkeys([*self.noted, *self.witnesses]))

    def adding(self, name: Name, adds: Callable[..., Value]) -> Callable[..., Value]:
        """How words are added to a slot."""
        if isinstance(name, str):
            return partial(self.hear, name)
        if is_of(name, "wish"):
            return enqueue
        return adds if name in self.channels else extend

    @cache  # noqa: B019  # as long as the closing itself
    def specs(self) -> tuple[SlotSpec, ...]:
        """The slots."""
        adds = extend if self.net.order == "fifo" else in_any_order
        if self.channels_are_sets:
            adds = partial(once_each, adds)
        return tuple(
            SlotSpec(
                shown(name),
                self.adding(name, adds),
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


def is_of(name: Name, *kinds: str) -> bool:
    """The slot is of one of these kinds, and neither a node nor a link."""
    return len(name) == 3 and not isinstance(name, str) and name[0] in kinds


def ends_of(move: Any) -> Iterator[str]:
    """The nodes that a move names."""
    match move:
        case Tell(who):
            yield who
        case Walk(who, leaves, joins):
            yield from (name for name in (who, leaves, joins) if name is not None)
        case Crash(who) | Restart(who):
            yield who
        case _:
            return


def shown(name: Name) -> str:
    """A slot's name."""
    if isinstance(name, str):
        return name
    match name:
        case (u, v):
            return f"{u}→{v}"
        case ("wish", u, _):
            return f"(links of {u})"
        case (what, u, v):
            return f"{what} {u}→{v}"
    return f"({name[0]})"
