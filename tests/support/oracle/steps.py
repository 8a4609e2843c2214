"""The oracle's steps. `candidates` lists them for a state; each function below applies one."""

from itertools import combinations, permutations, product
from typing import Any, NamedTuple

from roamcheck import ALL, Close, Crash, Heal, Inject, Open, Partition, Restart, Walk
from support.oracle.world import require, without

PROTOCOL, MOVE, OPTIONAL, FAULT, FAIR_LOSS = "protocol", "move", "optional", "fault", "fair loss"
REPEATABLE = "repeatable"  # a move of `may` under `concurrent_moves`; these eventually stop


class Step(NamedTuple):
    kind: str
    call: tuple  # a function or the name of a method of World, and its arguments
    fairness: Any = None  # the fairness class; by default, the call
    is_due: bool = False  # time waits while the step is enabled
    may_recur: bool = False  # a timeout or a failing dial, which is not pending work
    instance: tuple = ()  # for strong fairness: the action's name in traces, and what it acts on


def candidates(world):
    """Yield every step but the tick. Applying one can still raise Disabled."""
    names = list(world.network.nodes)
    for name in names:
        yield from node_steps(world, name)
    for sender, to in product(names, names):
        yield from channel_steps(world, sender, to)
    for name, peer in permutations(names, 2):
        yield from link_steps(world, name, peer)
    yield from budget_steps(world, names)
    for index, entry in enumerate(world.network.moves):
        for move in in_order(entry)[world.get(("done", index), 0) :][:1]:
            yield Step(MOVE, (listed_move, index, move), instance=(action_of(move), index, move))
    for move in world.network.may:
        kind = OPTIONAL if world.network.concurrent_moves == ALL else REPEATABLE
        call = (paid, "concurrent_moves", paid, "at_most", apply_move, move)
        yield Step(kind, call, instance=(action_of(move), move))


def in_order(entry):
    return entry if isinstance(entry, list | tuple) else [entry]


def action_of(move):
    """Return a move's name in traces."""
    if isinstance(move, Walk):  # as are `LinkUp` and `LinkDown`
        return "walk"
    return "tell" if isinstance(move, Inject) else type(move).__name__.lower()


def node_steps(world, name):
    for timer, earliest, latest in world["timers", name]:
        if is_premature(world, name, timer):
            yield Step(FAULT, (paid, "early_timeouts", timeout, name, timer))
        elif not earliest:
            fairness = ("timer", name, timer, timer in world["flipped", name], latest)
            links = tuple(peer for peer in world.network.nodes if world["linked", name, peer])
            call, instance = (timeout, name, timer), ("timeout", name, timer, links)
            yield Step(PROTOCOL, call, fairness, not latest, may_recur=True, instance=instance)
    for action in world.listed(name, "actions"):
        yield Step(OPTIONAL, ("call", name, "act", action), instance=("act", name, action))
    for request, _, latest in world["requests", name][:1]:
        if world.network.transport == "tcp":
            fails = any(is_failing_dial(world, name, part) for part in request[-1:] + request[:1])
            yield Step(PROTOCOL, ("serve", name), is_due=not latest and not fails, may_recur=fails)
            continue
        dials = [part.other for part in split(world, name, request)[0] if isinstance(part, Open)]
        fails = any(is_failing(world, name, peer) for peer in dials)
        yield Step(PROTOCOL, (serve, name), is_due=not latest and not fails, may_recur=fails)


def is_failing_dial(world, name, part):
    """Return whether serving a node's first request over TCP calls `open_failed` for this part."""
    if isinstance(part, Close) or not (world["down", part.other] or world.is_cut(name, part.other)):
        return False
    first = world["requests", name][0].value[0]
    is_redial = isinstance(first, Close) and first.other == part.other
    if is_redial and world.identity(name, part.other, first.connection):
        return False
    return not world.is_dropped(name, part)


def is_held(world, sender, to):
    return world.network.transport == "tcp" and world.is_blocked(sender, to)


def is_premature(world, name, timer):
    return not world.is_timed and any(
        world["channel", *pair]
        or any(world["channel", *pair, identity] for identity in world["live", *pair])
        or any(items for _, items in world["ended", *pair])
        for pair in ((name, timer), (timer, name))
        if not is_held(world, *pair)
    )


def channel_steps(world, sender, to):
    network, items = world.network, world["channel", sender, to]
    if not items or not (sender == to or world["live", sender, to]):
        return
    for index, item in enumerate(items):
        if item.earliest:
            continue
        args, fairness = (sender, to, index), ("message", sender, to, item.value)
        kind = FAIR_LOSS if world.is_unlimited("losses", sender, to) else FAULT
        if world.can_pay("losses", sender, to):
            yield Step(kind, (charged, "losses", (sender, to), lose, *args), fairness)
        if index == 0 or network.order == "any":
            is_dropped = world.is_blocked(sender, to) or world["down", to]
            instance = () if is_dropped else ("deliver", sender, to, item.value)
            yield Step(PROTOCOL, (deliver, *args), fairness, not item.latest, instance=instance)
            yield Step(FAULT, (charged, "duplicates", args[:2], arrive, sender, to, item.value))


def link_steps(world, name, peer):
    if world["returns", name, peer]:
        yield Step(PROTOCOL, (return_message, name, peer))
    if world.network.transport == "link":
        if world["linked", name, peer] and not world["live", name, peer]:
            yield Step(PROTOCOL, ("notice", name, peer))
        return
    if name < peer and world["live", name, peer] and world.is_cut(name, peer):
        yield Step(PROTOCOL, ("disconnect", name, peer))
    for index, item in enumerate(world["untold", name, peer]):
        fairness = ("learn", name, peer, item.value)
        yield Step(PROTOCOL, ("learn", name, peer, index), fairness, not item.latest)
    is_blocked = world.is_blocked(peer, name)
    for identity, number in world["numbers", name, peer]:
        has_ended = identity not in world["live", name, peer]
        live_items = world["channel", peer, name, identity]
        items = dict(world["ended", peer, name])[identity] if has_ended else live_items
        if has_ended and (not items or is_blocked):
            yield Step(PROTOCOL, ("notice", name, peer, identity), ("notice", name, peer, number))
        elif items and not is_blocked and not items[0].earliest:
            fairness = ("read", name, peer, number, has_ended)
            yield Step(PROTOCOL, (read, name, peer, identity), fairness, not items[0].latest)


def budget_steps(world, names):
    for name in names:
        if world["recovering", name]:
            yield Step(MOVE, ("restart", name))
        elif world.can_pay("crashes", name):
            yield Step(OPTIONAL, (charged, "crashes", (name,), crash_and_recover, name))
    for a, b in combinations(names, 2):
        for identity in world["live", a, b] if world.can_pay("disconnects", a, b) else ():
            which = [(identity,)] if world.network.transport == "tcp" else []
            yield Step(OPTIONAL, (charged, "disconnects", (a, b), "disconnect", a, b, *which))
    if world["blocked", "budget"]:
        yield Step(MOVE, (heal, "budget"))
    elif world["budget", "partitions"]:
        groups = (group for size in range(1, len(names)) for group in combinations(names, size))
        for group, one_way in product(groups, (False, True)):
            rest = tuple(name for name in names if name not in group)
            yield Step(OPTIONAL, (paid, "partitions", block, "budget", group, rest, one_way))


def apply(world, function, *args):
    (getattr(type(world), function) if isinstance(function, str) else function)(world, *args)


def paid(world, budget, *call):
    world.spend(budget)
    apply(world, *call)


def charged(world, budget, place, *call):
    require(world.can_pay(budget, *place))
    for account in world.accounts(budget, *place):
        world.spend(account)
    apply(world, *call)


def start(world):
    network = world.network
    budgets = (
        "losses",
        "duplicates",
        "early_timeouts",
        "at_most",
        "partitions",
        "disconnects",
        "crashes",
    )
    for budget in (*budgets, "concurrent_moves"):
        value = getattr(network, budget)
        if isinstance(value, dict):
            world.update({("budget", (budget, key)): n for key, n in value.items()})
        else:
            world["budget", budget] = value
    for link in combinations(network.nodes, 2) if network.links is None else network.links:
        for pair in permutations(link):
            world.link_initially(*pair)
    world.update({("node", name): node for name, node in network.nodes.items()})
    orders = [*permutations(network.nodes)] if network.synchronous else [network.nodes]
    for name in world.choose(orders):
        world.call(name, "start")


def timeout(world, name, timer):
    if world.is_timed:
        world.resets.add((name, timer))
    world.call(name, "timeout", timer)


def take(world, key, index=0):
    item = world[key][index]
    world[key] = without(world[key], index)
    return item


def deliver(world, sender, to, index):
    arrive(world, sender, to, take(world, ("channel", sender, to), index).value)


def arrive(world, sender, to, message):
    if world.is_blocked(sender, to) or world["down", to]:
        world.drop(sender, to, message)
    else:
        number = None if sender == to else world["live", to, sender][0]
        world.call(to, "receive", sender, message, connection=number)


def lose(world, sender, to, index):
    message = take(world, ("channel", sender, to), index).value
    if world.network.return_lost:
        world.call(sender, "returned", to, message)


def return_message(world, name, peer):
    world.call(name, "returned", peer, take(world, ("returns", name, peer)))


def read(world, name, peer, identity):
    if identity in world["live", name, peer]:
        item = take(world, ("channel", peer, name, identity))
    else:
        ended = dict(world["ended", peer, name])
        item = ended[identity][0]
        world["ended", peer, name] = tuple({**ended, identity: ended[identity][1:]}.items())
    world.call(name, "receive", peer, item.value, connection=world.number(name, peer, identity))


def split(world, name, request):
    """Return the part of a request that one step serves, and the rest."""
    first, rest = request[0], request[1:]
    if not rest or rest[0].other != first.other:
        return request, ()
    has_effect = isinstance(first, Close) == bool(world["linked", name, first.other])
    return ((first,), rest) if has_effect else (request, ())


def is_failing(world, name, peer):
    return not world["linked", name, peer] and (world["down", peer] or world.is_cut(name, peer))


def serve(world, name):
    item = take(world, ("requests", name))
    parts, rest = split(world, name, item.value)
    if rest:
        world["requests", name] = (item._replace(value=rest), *world["requests", name])
    left = None
    for part in parts:
        is_linked = world["linked", name, part.other]
        if isinstance(part, Close):
            require(not world.is_half_open(name, part.other))
            if is_linked:
                left = part.other
                world.leave(name, left, is_graceful=True)
        elif is_failing(world, name, part.other):
            world.call(name, "open_failed", part.other)
        elif not is_linked:
            world.connect(name, part.other, left)


def crash_and_recover(world, name):
    world.crash(name)
    world["recovering", name] = True


def block(world, cause, a, b, one_way):
    a, b = ([group] if isinstance(group, str) else group for group in (a, b))
    backward = () if one_way else product(b, a)
    world["blocked", cause] = frozenset((*world["blocked", cause], *product(a, b), *backward))


def heal(world, cause):
    require(world.pop(("blocked", cause), ()))


def listed_move(world, index, move):
    world["done", index] = world.get(("done", index), 0) + 1
    apply_move(world, move)


def apply_move(world, move):
    match move:
        case Inject(to, message):
            require(not world["down", to])
            world.call(to, "receive", None, message, connection=None)
        case Walk(who, leaves, joins):
            require(not world["down", who])
            if leaves:
                require(world["linked", who, leaves])
                world.leave(who, leaves, is_graceful=False)
            if joins:
                world.connect(who, joins, leaves)
        case Crash(who):
            world.crash(who)
        case Restart(who):
            world.restart(who)
        case Partition(a, b, one_way):
            block(world, "move", a, b, one_way)
        case Heal():
            heal(world, "move")
        case _:
            raise NotImplementedError(move)
