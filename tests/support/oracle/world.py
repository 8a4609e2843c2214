"""The oracle's mutable state during one step: nodes, timers, queues and budgets.

A state is a set of `(key, value)` facts, such as `(("channel", "a", "b"), items)`. Facts with a
false value are left out, so equal states have equal sets.
"""

from inspect import isgenerator
from typing import Any, NamedTuple

from roamcheck import ALL, IN_RANGE, LATER, Close, Open, ResetTimer, Send

QUEUES = ("channel", "requests", "returns", "ended")


class Disabled(Exception):
    """The step is not enabled."""


class NeedsChoice(Exception):
    """The step must run again for each of `args[0]` options."""


class NeedsDraw(NeedsChoice):
    """Chance picks the option, and not the scheduler."""


class NeedsFinerTick(Exception):
    """The tick does not divide the microseconds in `args`."""


class AfterCut(frozenset):
    """A state, as reached by a step in which a handler was cut short."""


class Choice(tuple):
    """A handler's alternatives, of which the scheduler picks one. Each may branch again."""


class Draw(Choice):
    """A handler's alternatives, each of which has a positive probability."""


class Item(NamedTuple):
    """A message, request or timer with its remaining ticks, which are 0 without `latency`."""

    value: Any
    earliest: int = 0
    latest: int = 0


def unmarked(message):
    """Return a queued message without the mark of a broadcast's copy."""
    return message.removeprefix(IN_RANGE) if isinstance(message, str) else message


def require(condition):
    if not condition:
        raise Disabled


def aged(items):
    return tuple(Item(value, max(low - 1, 0), max(high - 1, 0)) for value, low, high in items)


def without(items, index):
    return items[:index] + items[index + 1 :]


class World(dict):
    """The rules that both transports share. Subclasses add `transmit` and the link events."""

    def __init__(self, network, tick, state=(), choices=()):
        super().__init__(state)
        self.network, self.tick, self.choices = network, tick, list(choices)
        self.is_timed = network.latency is not None
        self.called, self.resets, self.killed = set(), set(), []

    def __missing__(self, key):
        return ()

    def choose(self, options):
        if len(options) == 1:
            return options[0]
        if not self.choices:
            raise (NeedsDraw if isinstance(options, Draw) else NeedsChoice)(len(options))
        return options[self.choices.pop(0)]

    def accounts(self, budget, *place):
        """Return the counters that pay for a fault at a node, or from one node to another."""
        value = getattr(self.network, budget)
        if not isinstance(value, dict):
            return [budget]
        if budget == "crashes":
            keys = [key for key in value if place[0] in ([key] if isinstance(key, str) else key)]
        else:
            spellings = [*place, place, *([place[::-1]] if budget == "disconnects" else [])]
            keys = [key for key in value if key in spellings]
        return [(budget, key) for key in keys]

    def can_pay(self, budget, *place):
        left = [self["budget", account] for account in self.accounts(budget, *place)]
        return bool(left) and all(left)

    def is_unlimited(self, budget, *place):
        return {self["budget", account] for account in self.accounts(budget, *place)} == {ALL}

    def spend(self, budget):
        require(self["budget", budget])
        self["budget", budget] -= 1

    def is_cut(self, a, b):
        return self.is_blocked(a, b) or self.is_blocked(b, a)

    def is_blocked(self, sender, to):
        return any((sender, to) in self["blocked", cause] for cause in ("move", "budget"))

    def has_handler(self, name, handler):
        return hasattr(self["node", name], handler)

    def listed(self, name, method):
        """Return a node's `timers` or `actions`."""
        is_listing = self.has_handler(name, method) and not self["down", name]
        return getattr(self["node", name], method)() if is_listing else {}

    def call(self, name, handler, *args, connection=0):
        """Run a handler, unless the node is down or lacks it, and apply its sends."""
        self.called.add(name)
        args = [*map(unmarked, args)]
        if self["down", name] or not self.has_handler(name, handler):
            return
        method = getattr(self["node", name], handler)
        keywords = {"connection": connection} if method.__code__.co_kwonlyargcount else {}
        result = method(*args, **keywords)
        if isgenerator(result):
            result = Choice(result)
        while isinstance(result, Choice):
            result = self.choose(result)
        require(result is not LATER)
        if result is None:
            return
        self["node", name], sends = result if isinstance(result, tuple) else (result, ())
        if self.is_killed(name, sends):
            return
        self.request(name, tuple(send for send in sends if isinstance(send, Open | Close)))
        for send in sends:
            if isinstance(send, ResetTimer):
                self.resets.add((name, send.name))
            elif isinstance(send, Send):
                self.send(name, send.to, send.message, send.connection)
            elif not isinstance(send, Open | Close):
                self.send(name, *send)

    def is_killed(self, name, sends):
        """Choose whether a crash cuts these sends short, and if so send a prefix."""
        messages = [send for send in sends if not isinstance(send, Open | Close | ResetTimer)]
        if self.network.atomic_handlers or not messages or not self.can_pay("crashes", name):
            return False
        if (length := self.choose([None, *range(len(messages) + 1)])) is None:
            return False
        for account in self.accounts("crashes", name):
            self.spend(account)
        self["down", name] = self["recovering", name] = True
        for send in messages[:length]:
            parts = (send.to, send.message, send.connection) if isinstance(send, Send) else send
            self.send(name, *parts)
        self.killed.append(name)
        return True

    def send(self, sender, to, message, connection=None):
        earliest, latest = self.latency()
        if sender in self.killed:
            return
        if to == IN_RANGE:
            mark = IN_RANGE if self.network.return_lost == "all" else ""
            for peer in sorted(self.network.nodes):
                if self["linked", sender, peer]:
                    self.send(sender, peer, mark + message)
        elif sender == to:
            self["channel", to, to] += (Item(message, 0, latest),)
        elif self["linked", sender, to]:
            self.transmit(sender, to, Item(message, earliest, latest), connection)
        else:
            self.call(sender, "returned", to, message)

    def drop(self, sender, to, message):
        if self.network.return_lost == "all" and message == unmarked(message):
            self.call(sender, "returned", to, message)

    def request(self, name, request, copies=1):
        """Queue a request, unless it equals the latest `copies` that name any of its peers."""
        peers = {part.other for part in request}
        pending = [item.value for item in self["requests", name]]
        related = [other for other in pending if peers & {part.other for part in other}]
        if request and (len(related) < copies or {*related[-copies:]} != {request}):
            self["requests", name] += (Item(request, 0, self.latency()[1]),)

    def crash(self, name):
        require(not self["down", name])
        self["down", name], self["requests", name] = True, ()
        self.called.add(name)

    def restart(self, name):
        require(self["down", name])
        self["down", name] = self["recovering", name] = False
        node, initial = self["node", name], self.network.nodes[name]
        self["node", name] = node.restart() if hasattr(node, "restart") else initial
        self.call(name, "start")

    def latency(self):
        latency = self.network.latency or 0
        return self.ticks(latency if isinstance(latency, tuple) else (0, latency))

    def ticks(self, seconds):
        """Convert a duration or a range to `(earliest, latest)`."""
        if not self.is_timed:
            return 0, 0
        bounds = seconds if isinstance(seconds, tuple) else (seconds, seconds)
        low, high = (round(bound * 1e6) for bound in bounds)
        if not self.tick or low % self.tick or high % self.tick:
            raise NeedsFinerTick(low, high)
        return low // self.tick, high // self.tick

    def age(self):
        for key, value in self.items():
            if key[0] in ("channel", "requests", "timers", "untold"):
                self[key] = aged(value)
            elif key[0] == "ended":
                self[key] = tuple((number, aged(items)) for number, items in value)

    def update_timers(self, name):
        listed = self.listed(name, "timers")
        running = {item.value: item for item in self["timers", name]}
        reset = {timer for timer in running if (name, timer) in self.resets}
        self["timers", name] = tuple(
            running[timer] if timer in running.keys() - reset else Item(timer, *self.ticks(seconds))
            for timer, seconds in sorted(listed.items())
        )
        if not self.is_timed:
            self["flipped", name] = (frozenset(self["flipped", name]) ^ reset) & set(listed)

    def finish(self):
        """End the step, and return the next state."""
        for name in self.killed:
            self["down", name] = False
            self.crash(name)
        for name in self.called:
            self.update_timers(name)
        if self.network.order == "any":
            for key in [*self]:
                if key[0] == "channel":
                    collect = set if self.is_unlimited("duplicates", *key[1:]) else list
                    self[key] = tuple(sorted(collect(self[key])))
        return (AfterCut if self.killed else frozenset)(fact for fact in self.items() if fact[1])
