"""Models that release 0.2.0 rightly passed, and release 0.3.0 did not."""

import logging
import os
import random
import time
import uuid
from array import array
from collections import UserDict
from contextvars import ContextVar
from dataclasses import dataclass, replace
from functools import cache
from queue import Queue

from roamcheck import Change, Network, Node, Inject

log = logging.getLogger(__name__)
MOVES = [Inject("a", 1), Inject("a", 2)]


def small(a):
    return a.count <= 3


def network(node, **keywords):
    return Network({"a": node}, **{"moves": MOVES, "always": [small], **keywords})


class Counter(Node):
    def __init__(self):
        self.count = 0

    def receive(self, sender, amount):
        self.count += amount


def frozen(action):
    @dataclass(frozen=True)
    class Frozen:
        count: int = 0

        def receive(self, sender, amount):
            action(amount)
            return Frozen(self.count + amount)

    return network(Frozen())


def mutable(action):
    class Mutable(Counter):
        def receive(self, sender, amount):
            action(amount)
            self.count += amount

    return network(Mutable())


# ---- clocks, randomness and the process ----------------------------------------------------------


def timed(amount):
    began = time.perf_counter()
    log.debug("took %f s", time.perf_counter() - began)


def timed_handler():
    return frozen(timed)


def sampled_logging():
    return frozen(lambda amount: random.random() < 0.5 and log.debug("got %d", amount))


def request_id():
    return frozen(lambda amount: uuid.uuid4())


def timed_property():
    def small(a):
        timed(0)
        return a.count <= 3

    return network(Counter(), always=[small])


def timed_move():
    def move(environment):
        timed(0)
        return Change(tells=[("a", 1)])

    return network(Counter(), moves=[move], environment=0)


def pid_in_logger():
    class Named(Counter):
        def __init__(self):
            self.log = logging.getLogger(f"counter.{os.getpid()}")
            self.count = 0

    return network(Named())


def set_variable(amount):
    os.environ["LAST_AMOUNT"] = str(amount)


def frozen_environment():
    return frozen(set_variable)


def class_environment():
    return mutable(set_variable)


# ---- shared state --------------------------------------------------------------------------------

REQUEST = ContextVar("request", default=None)
SEEN = UserDict()
CALLS = array("i", [0])
EVENTS = Queue()


@cache
def squares():
    return {}


def memoize(amount):
    return squares().setdefault(amount, amount * amount)


def count_call(amount):
    CALLS[0] += 1


def frozen_memo_table():
    return frozen(memoize)


def class_memo_table():
    return mutable(memoize)


def stored_memo_table():
    class Storing(Counter):
        def __init__(self):
            self.count, self.squares = 0, squares()

        def receive(self, sender, amount):
            self.count += self.squares.setdefault(amount, amount * amount) // amount

    return Network({"a": Storing(), "b": Storing()}, moves=MOVES, always=[small])


def request_context():
    return frozen(lambda amount: REQUEST.set(amount))


def user_dict():
    return frozen(lambda amount: SEEN.update({amount: True}))


def call_counter():
    return frozen(count_call)


def event_queue():
    return frozen(lambda amount: EVENTS.put(amount))


def context_in_move():
    def move(environment):
        REQUEST.set("move")
        return Change(tells=[("a", 1)])

    return network(Counter(), moves=[move], environment=0)


def argument_as_specification():
    work = [1, 2]

    class Worker(Node):
        def __init__(self, pending):
            self.pending, self.done = pending, []

        def receive(self, sender, amount):
            self.done.append(self.pending.pop(0))

    def in_order(a):
        return a.done + a.pending == work

    return network(Worker(work), always=[in_order])


# ---- properties ----------------------------------------------------------------------------------


def assert_small(count):
    assert count <= 3


def assert_in_helper():
    def small(a):
        assert a.count >= 0
        if not a.count:
            return True
        assert_small(a.count)

    return network(Counter(), always=[small])


def collected_nodes():
    def small(**nodes: Counter):
        return all(node.count <= 3 for node in nodes.values())

    return network(Counter(), always=[small])


def pair_of_one_node():
    def agree(old: Counter, new: Counter):
        return old.count == new.count

    return network(Counter(), always=[small, agree])


class Peer(Node):
    def __init__(self, ask=None):
        self.ask, self.helps = ask, False

    def start(self):
        if self.ask:
            self.send(self.ask, "help")

    def receive(self, sender, message):
        self.helps = True


def asks(asker: Peer):
    return bool(asker.ask)


def helps(helper: Peer):
    return helper.helps


def another_helps():
    return Network({"a": Peer(ask="b"), "b": Peer()}, leads_to=[(asks, helps)])


# ---- data with the name of a handler or setting --------------------------------------------------


def timers_as_data():
    class Stopwatch(Counter):
        timers = ("lap",)

        def timeout(self, name):
            self.count = 0

    return network(Stopwatch())


def property_that_counts():
    class Metered(Counter):
        @property
        def sent(self):
            return lambda sender, receiver, message: self.count

        def receive(self, sender, amount):
            self.count = self.sent(sender, self.name, amount) + amount

    return network(Metered())


def stored_callback():
    class Calling(Counter):
        def receive(self, sender, amount):
            self.link_down = lambda other: None
            self.count += amount

    return network(Calling())


def ignore_link(other):
    pass


def frozen_stored_callback():
    @dataclass(frozen=True)
    class Calling:
        count: int = 0
        link_down: object = None

        def receive(self, sender, amount):
            return replace(self, count=self.count + amount, link_down=ignore_link)

    return Network({"a": Calling(), "b": Calling()}, moves=MOVES, always=[small], disconnects=1)


def durable_instance():
    class Saving(Counter):
        def __init__(self):
            self.count, self.durable = 0, ["count"]

    return network(Saving(), crashes=1)


def durable_frozen():
    @dataclass(frozen=True)
    class Saving:
        count: int = 0
        durable = ("count",)

        def receive(self, sender, amount):
            return Saving(self.count + amount)

    return network(Saving(), crashes=1)


def changed_class():
    class Saving(Counter):
        durable = ("count",)

    class Fresh(Counter):
        def receive(self, sender, amount):
            self.__class__ = Saving

    return network(Fresh(), crashes=1)
