"""Move the brokers and subscribers of a publish/subscribe model, and decide who must get an event.

The brokers form one or more trees, and subscribers attach to them. Each move is a function that
returns a `Change`, or a text that names its unmet precondition.

A filter needs time to spread, and we cannot see when it has. So we wait until the network rests.

An owed event is also *due* if its subscriber is in the publisher's tree now, and nothing has moved
since the last rest.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import Any, NamedTuple, Self

from roamcheck.model.network import Change
from roamcheck.model.property_flags import workload

from .nodes import JUDGE

MAY_BEGIN = "another move may begin"


class Client(NamedTuple):
    name: str
    at: str | None
    phase: str  # "new", "attached", "leaving" or "away"
    # Each filter, with the brokers to which it may not have spread yet.
    filters: tuple[tuple[str, tuple[str, ...]], ...]


@dataclass(frozen=True)
class World:
    parents: tuple[tuple[str, str | None], ...]
    clients: tuple[Client, ...]
    moves: int  # the number of moves that are left
    overlap: int
    events: int
    has_racing_joins: bool  # whether moves may overlap a subscriber's first attachment
    published: int = 0
    # The number of moves that have begun since the last rest, or were still unfinished then.
    unfinished: int = 0
    is_calm: bool = True
    # The property `rests_again` needs a rest after a move. So it ignores a rest while more than
    # this many moves are left.
    recovers_at: int = -1

    def client(self, name: str) -> Client:
        return next(c for c in self.clients if c.name == name)

    def with_client(self, client: Client) -> World:
        clients = tuple(client if c.name == client.name else c for c in self.clients)
        return replace(self, clients=clients)

    def with_parent(self, broker: str, parent: str | None) -> World:
        parents = tuple((b, parent if b == broker else p) for b, p in self.parents)
        return replace(self, parents=parents)

    def neighbours(self, broker: str) -> tuple[str, ...]:
        pairs = [(b, p) for b, p in self.parents if p and broker in (b, p)]
        return tuple(sorted(p if b == broker else b for b, p in pairs))

    def path(self, broker: str) -> list[str]:
        """Return the brokers from this one up to its root."""
        parents, path = dict(self.parents), [broker]
        while parent := parents[path[-1]]:
            path.append(parent)
        return path

    def splits(self) -> int:
        return [p for _, p in self.parents].count(None) - 1

    def joins(self, a: str | None, b: str) -> bool:
        return a is not None and (not self.splits() or self.path(a)[-1] == self.path(b)[-1])

    def is_empty(self) -> bool:
        return all(c.phase == "new" for c in self.clients)

    def may_begin(self) -> bool:
        return self.moves > 0 and self.unfinished < self.overlap and not self.is_empty()

    def begun(self) -> World:
        return replace(self, moves=self.moves - 1, unfinished=self.unfinished + 1)

    def restored(self) -> World:
        """Return the world as it will be once all temporarily failed (flapping) links are back.

        Moves must not create a cycle in that future tree.
        """
        return self


@dataclass(frozen=True)
class FlappingWorld(World):
    """A world in which links can flap, that is, fail and later come back.

    It is a subclass because a new field in `World` would change the digests in stored traces.
    """

    flapping: tuple[tuple[str, str], ...] = ()  # (child, parent) of each link that will come back

    def restored(self) -> World:
        parents = dict(self.parents) | dict(self.flapping)
        return replace(self, parents=tuple(parents.items()), flapping=())

    def with_flapping(self, links: Iterable[tuple[str, str]]) -> Self:
        return replace(self, flapping=tuple(sorted([*self.flapping, *links])))


@dataclass(frozen=True)
class StayingWorld(FlappingWorld):
    """A world in which all links that a crash cuts come back later (`kinds="stay"`)."""

    homes: tuple[tuple[str, str], ...] = ()  # (subscriber, broker) of each link cut by a crash

    def remembering_links(self, broker: str) -> StayingWorld:
        homes = [*self.homes, *((c.name, broker) for c in self.clients if c.at == broker)]
        world = self.with_flapping((b, p) for b, p in self.parents if p and broker in (b, p))
        return replace(world, homes=tuple(sorted(homes)))


class Reopening(Change):
    """A change that reopens a link only after both ends have got their undelivered messages back.

    An ordinary `Change` waits only until both ends have noticed the link's failure.
    """

    __slots__ = ()

    def _awaited_returns(self) -> list[tuple[str, str]]:
        return [end for u, v in self.opens for end in ((u, v), (v, u))]


def moved(world: World, tells: Iterable[tuple[str, Any]] = (), **links: Any) -> Change:
    served = () if world.splits() else tuple(c.name for c in world.clients if c.phase == "attached")
    tells = [*tells, (JUDGE, ("moved", served))]
    return Change(environment=replace(world, is_calm=False), tells=tells, **links)


def rest(environment: World) -> Change | str:
    world = environment
    unfinished = world.splits() + sum(c.phase in ("leaving", "away") for c in world.clients)
    tells: list[tuple[str, Any]] = []
    if world.moves <= world.recovers_at and world.published and not unfinished:
        world = replace(world, recovers_at=-1)
        tells.append((JUDGE, ("recovered",)))
    elif world.is_calm:
        return "something has moved"
    for c in world.clients:
        filters = ((f, tuple(b for b in far if not world.joins(c.at, b))) for f, far in c.filters)
        world = world.with_client(c._replace(filters=tuple(filters)))
    tells.append((JUDGE, ("rested",)))
    return Change(environment=replace(world, unfinished=unfinished, is_calm=True), tells=tells)


@workload
def publish(broker: str, topic: str, environment: World) -> Change | str:
    world = environment
    if world.published == world.events or world.is_empty():
        return "an event is left, and a subscriber has come"
    event = f"e{world.published + 1}:{topic}@{broker}"
    owed = []
    due = []
    unwanted = []
    for c in world.clients:
        if reasons := tuple(f for f, far in c.filters if f in topic and broker not in far):
            owed.append((c.name, reasons))
            if world.is_calm and c.phase == "attached" and world.joins(c.at, broker):
                due.append(c.name)
        elif world.is_calm and c.phase == "attached" and world.joins(c.at, broker):
            unwanted.append(c.name)  # no filter matches: at rest, a match would be in `reasons`
    tells = [(JUDGE, ("published", event, tuple(owed), tuple(due), *unwanted)), (broker, event)]
    return Change(environment=replace(world, published=world.published + 1), tells=tells)


def attach(subscriber: str, to: str, environment: World) -> Change | str:
    world, c = environment, environment.client(subscriber)
    if c.at:
        return "the subscriber is away"
    if isinstance(world, StayingWorld):
        homes = dict(world.homes)
        if homes.pop(subscriber, to) != to:
            return "the subscriber returns to the broker that has crashed"
        world = replace(world, homes=tuple(homes.items()))
    if c.phase == "new":
        unfinished = world.unfinished + (1 if world.has_racing_joins else world.overlap)
        if unfinished > world.overlap:
            return MAY_BEGIN
        world = replace(world, unfinished=unfinished)
    return moved(world.with_client(c._replace(at=to, phase="attached")), opens=[(subscriber, to)])


def detach(subscriber: str, environment: World) -> Change | str:
    c = environment.client(subscriber)
    if c.phase != "attached" or not environment.may_begin():
        return f"the subscriber is attached, and {MAY_BEGIN}"
    world = environment.begun().with_client(c._replace(at=None, phase="away"))
    return moved(world, falls=[(subscriber, c.at)])


def announce(subscriber: str, environment: World) -> Change | str:
    c = environment.client(subscriber)
    if c.phase != "attached" or not environment.may_begin():
        return f"the subscriber is attached, and {MAY_BEGIN}"
    world = environment.begun().with_client(c._replace(phase="leaving"))
    return moved(world, [(JUDGE, ("leaving", subscriber)), (subscriber, "leave")])


def depart(subscriber: str, environment: World) -> Change | str:
    """Detach a subscriber that has announced its move. The step waits until it calls `ready`."""
    c = environment.client(subscriber)
    if c.phase != "leaving":
        return "the subscriber has announced a move"
    world = environment.with_client(c._replace(at=None, phase="away"))
    return moved(world, [(JUDGE, ("left", subscriber))], falls=[(subscriber, c.at)])


def subscribe(subscriber: str, topic: str, environment: World) -> Change | str:
    c = environment.client(subscriber)
    if topic in dict(c.filters) or not environment.may_begin():
        return f"the subscriber lacks the filter, and {MAY_BEGIN}"
    filters = sorted([*c.filters, (topic, tuple(b for b, _ in environment.parents))])
    return refiltered(environment.begun(), c._replace(filters=tuple(filters)))


def unsubscribe(subscriber: str, topic: str, environment: World) -> Change | str:
    c = environment.client(subscriber)
    if topic not in dict(c.filters) or not environment.may_begin():
        return f"the subscriber has the filter, and {MAY_BEGIN}"
    filters = tuple((f, far) for f, far in c.filters if f != topic)
    return refiltered(environment.begun(), c._replace(filters=filters))


def refiltered(world: World, c: Client) -> Change:
    names = tuple(f for f, _ in c.filters)
    tells = [(JUDGE, ("filters", c.name, names)), (c.name, ("filters", names))]
    return moved(world.with_client(c), tells)


def migrate(broker: str, to: str, environment: World) -> Change | str:
    if not environment.may_begin():
        return MAY_BEGIN
    old = dict(environment.parents)[broker]
    if old in (None, to) or broker in environment.restored().path(to):
        return "the broker has another parent, and the new one is outside its subtree"
    return joined(environment.begun(), broker, to, falls=[(broker, old)])


def link_down(broker: str, environment: World) -> Change | str:
    old = dict(environment.parents)[broker]
    if old is None or not environment.may_begin():
        return f"the broker has a parent, and {MAY_BEGIN}"
    return moved(environment.begun().with_parent(broker, None), cuts=[(broker, old)])


def link_flap(broker: str, environment: FlappingWorld) -> Change | str:
    parent = dict(environment.parents)[broker]
    if parent is None:
        return "the broker has a parent"
    return link_down(broker, environment.with_flapping([(broker, parent)]))


def link_back(broker: str, environment: FlappingWorld) -> Change | str:
    """Restore the temporarily failed link from a broker to its parent.

    The broker does not choose this move, so it may happen before the broker has noticed other
    failures.
    """
    flapping = dict(environment.flapping)
    if broker not in flapping:
        return "the link to the broker's parent is flapping"
    parent = flapping.pop(broker)
    world = replace(environment, flapping=tuple(flapping.items()))
    change = moved(world.with_parent(broker, parent))
    return Reopening(opens=[(broker, parent)], tells=change.tells, environment=change.environment)


def merge(broker: str, to: str, environment: World) -> Change | str:
    restored = environment.restored()
    if dict(restored.parents)[broker] or restored.joins(broker, to):
        return "the broker is the root of another tree"
    return joined(environment, broker, to)


def joined(world: World, broker: str, to: str, **links: Any) -> Change:
    world = world.with_parent(broker, to)
    tells = [(broker, ("neighbours", world.neighbours(broker)))]
    return moved(world, tells, opens=[(broker, to)], **links)


def crash(broker: str, state: str, environment: World) -> Change | str:
    """Crash a broker. It loses all its links, and restarts at once as a tree of its own."""
    if not environment.may_begin():
        return MAY_BEGIN
    if isinstance(environment, StayingWorld):
        environment = environment.remembering_links(broker)
    parents = tuple((b, None if broker in (b, p) else p) for b, p in environment.parents)
    world = replace(environment.begun(), parents=parents)
    dropped = [c for c in world.clients if c.at == broker]
    for c in dropped:
        world = world.with_client(c._replace(at=None, phase="away"))
    return moved(
        world,
        [(JUDGE, ("dropped", c.name)) for c in dropped],
        falls=[(c.name, broker) for c in dropped],
        cuts=[(broker, other) for other in environment.neighbours(broker)],
        forgets=[broker] if state == "volatile" else [],
    )
