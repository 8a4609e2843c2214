"""Protocols that fail only at a limit of some hundreds. With `fixed=True`, each is correct."""

import struct
from collections import deque
from functools import partial

from roamcheck import Change, Inject, LinkDown, LinkUp, Network, Node, pubsub

PAIR = {"a": ["b"], "b": ["a"]}


class Sink(Node):
    def __init__(self):
        self.got = 0

    def receive(self, sender, message):
        self.got += 1


class Source(Node):
    def __init__(self, fixed):
        self.fixed = fixed
        self.sent = 0

    def emit(self, message="data"):
        self.sent += 1
        self.send("b", message)


def all_arrive(net):
    is_linked = ("a", "b") in net.links or ("b", "a") in net.links
    return not is_linked or net.nodes["a"].sent == net.nodes["b"].got


def pair(source, sink=None, may=("data",), **keywords):
    moves = [Inject("a", each) if isinstance(each, str) else each for each in may]
    keywords.setdefault("when_quiescent", [all_arrive])
    keywords.setdefault("at_most", float("inf"))
    return Network({"a": source, "b": sink or Sink()}, PAIR, may=moves, **keywords)


class Packer(Source):
    """The limit is in a library's format."""

    def receive(self, sender, message):
        self.emit(struct.pack("!Q" if self.fixed else "!B", self.sent + 1))


def one_byte(fixed=False):
    return pair(Packer(fixed))


class Outbox(Source):
    """Of its many inputs, only "data" waits for a peer that is away."""

    def start(self):
        self.waiting = deque(maxlen=None if self.fixed else 1000)
        self.is_up = True
        self.mode = ""

    def receive(self, sender, message):
        if message != "data":
            self.mode = message
        elif self.is_up:
            self.emit()
        else:
            self.sent += 1
            self.waiting.append(message)

    def returned(self, other, message):
        self.waiting.append(message)
        if self.is_up:
            self.opened(other, None)

    def link_down(self, other):
        self.is_up = False

    def opened(self, other, instead_of):
        self.is_up = True
        while self.waiting:
            self.send("b", self.waiting.popleft())


OUTAGE = LinkDown("a", "b"), LinkUp("a", "b")


def absent_peer(fixed=False, latency=None):
    return pair(
        Outbox(fixed), may=["red", "green", "blue", "data", "off", *OUTAGE], latency=latency
    )


def timed_absent_peer(fixed=False):
    return absent_peer(fixed, latency=(0.01, 0.02))


class Windowed(Source):
    """It drops what exceeds its window of messages without an acknowledgement."""

    unacked = 0

    def receive(self, sender, message):
        if sender is not None:
            self.unacked -= 1
        elif self.unacked < 700 or self.fixed:
            self.unacked += 1
            self.emit()
        else:
            self.sent += 1


class Acker(Sink):
    def receive(self, sender, message):
        self.got += 1
        self.send(sender, "ack")


def window(fixed=False):
    return pair(Windowed(fixed), Acker())


class Numbering(Source):
    def receive(self, sender, message):
        self.emit((self.sent + 1) & 0x3FF)


class NewestOnly(Sink):
    highest = 0

    def __init__(self, fixed):
        super().__init__()
        self.fixed = fixed

    def receive(self, sender, number):
        if number > self.highest or self.fixed:
            self.highest = number
            self.got += 1


def wrap(fixed=False):
    return pair(Numbering(fixed), NewestOnly(fixed))


class Beaconing(Numbering):
    def start(self):
        self.set_timer("tick", 1)

    def timeout(self, name):
        self.start()


def timed_wrap(fixed=False):
    judged = {"when_quiescent": [], "eventually_always": [all_arrive]}
    return pair(Beaconing(fixed), NewestOnly(fixed), latency=(0.01, 0.02), **judged)


class Paced(Source):
    """It is correct, but sends only one message a second."""

    waiting = 0

    def start(self):
        self.set_timer("tick", 1)

    def receive(self, sender, message):
        self.sent += 1
        self.waiting += 1

    def timeout(self, name):
        self.start()
        if self.waiting:
            self.waiting -= 1
            self.send("b", "data")


def paced():
    return pair(Paced(True), latency=0.01, when_quiescent=[], eventually_always=[all_arrive])


class Pool(Node):
    """Each new connection takes a handle, and the count goes down."""

    def __init__(self, fixed, handles):
        self.fixed = fixed
        self.free = handles

    def opened(self, other, instead_of):
        self.free -= 1

    def link_down(self, other):
        self.free += self.fixed


def has_handles(pool: Pool):
    return pool.free >= 0


def reconnects(fixed=False):
    return pair(Pool(fixed, 600), may=OUTAGE, when_quiescent=[], always=[has_handles])


class Registry(Node):
    def __init__(self, fixed):
        self.fixed = fixed
        self.sessions = []

    def receive(self, sender, message):
        self.sessions = [sender] if self.fixed else [*self.sessions, sender]


class Greeter(Node):
    def start(self):
        self.send("b", "hello")


def few_sessions(registry: Registry):
    return len(registry.sessions) <= 512


def crashes(fixed=False):
    judged = {"when_quiescent": [], "always": [few_sessions]}
    return pair(Greeter(), Registry(fixed), may=(), crashes=float("inf"), **judged)


class Replayer(Source):
    def receive(self, sender, message):
        if message == "data":
            self.emit(self.sent)
        elif self.sent:
            self.send("b", 0)


class Deduplicator(Sink):
    def __init__(self, fixed):
        super().__init__()
        self.seen = deque(maxlen=None if fixed else 1000)

    def receive(self, sender, number):
        if number not in self.seen:
            self.seen.append(number)
            self.got += 1


def old_message(fixed=False):
    return pair(Replayer(fixed), Deduplicator(fixed), may=["data", "replay"])


def late_duplicate(fixed=False):
    return pair(Replayer(fixed), Deduplicator(fixed), order="any", duplicates=1)


class Recorder(Node):
    """Its buffer grows only after the input "record"."""

    def __init__(self, fixed):
        self.fixed = fixed
        self.mode = ""
        self.kept = []

    def receive(self, sender, message):
        if message != "data":
            self.mode = message
        elif self.mode == "record":
            self.keep()

    def keep(self):
        self.kept.append(len(self.kept))
        if self.fixed:
            del self.kept[:-800]


class Opener(Recorder):
    """Neither of its actions can be repeated without the other."""

    is_open = False

    def actions(self):
        return ["close" if self.is_open else "open"]

    def act(self, action):
        self.is_open = action == "open"
        if self.is_open:
            self.keep()


def fits(recorder: Recorder):
    return len(recorder.kept) <= 800


FITS = {"when_quiescent": [], "always": [fits]}


def after_setup(fixed=False):
    return pair(Recorder(fixed), may=["stop", "data", "record"], **FITS)


def paired_actions(fixed=False):
    return pair(Opener(fixed), may=(), at_most=2, **FITS)


class Encoder(Node):
    """It keeps nothing. Only the environment counts."""

    def __init__(self, fixed):
        self.fixed = fixed

    def receive(self, sender, number):
        assert self.fixed or number.bit_length() < 10


def numbered(node, environment):
    return Change(environment=environment + 1, tells=[(node, environment + 1)])


def idle(environment):
    return Change(environment=environment)


def anything(net):
    return True


def functions(fixed=False):
    may = [idle, partial(numbered, "b")]
    return pair(Encoder(True), Encoder(fixed), may, environment=0, when_quiescent=[anything])


class QueueingBroker(pubsub.Broker):
    """Each broker queues every event, until the subscriber has acknowledged it."""

    fixed = False

    def start(self):
        self.queue = []

    def on_publish(self, event):
        self.on_message(None, ("event", event))

    def on_message(self, sender, message):
        self.broadcast([b for b in self.neighbours if b != sender], message)
        kind, event = message
        if kind == "ack" and event in self.queue:
            self.queue.remove(event)
        elif kind == "event" and pubsub.matches(event, "a"):
            self.queue.append(event)
            if len(self.queue) > 1000 and not self.fixed:
                del self.queue[0]
            self.broadcast(self.clients, event)

    def on_link_up(self, other):
        if other in self.clients:
            for event in self.queue:
                self.send(other, event)


class FixedBroker(QueueingBroker):
    fixed = True


class Reader(pubsub.Subscriber):
    def on_message(self, event):
        self.deliver(event)
        if self.broker:
            self.send(self.broker, ("ack", event))


broker_queue = pubsub.model(QueueingBroker, Reader, promises=["no_loss"], subscribers=1)
broker_queue_ok = pubsub.model(FixedBroker, Reader, promises=["no_loss"], subscribers=1)
