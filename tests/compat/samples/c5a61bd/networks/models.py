"""Networks whose steps or states changed after their traces were recorded."""

from dataclasses import dataclass

from roamcheck import Change, Crash, Network, Open, Restart, Inject


@dataclass(frozen=True)
class Counter:
    count: int = 0

    def receive(self, sender, message):
        return Counter(self.count + 1), [Open("b")] if message == "dial" else []


@dataclass(frozen=True)
class Impatient:
    count: int = 0

    def receive(self, sender, message):
        return Impatient(self.count + 1), [Open("b")]

    def opened(self, other, instead_of):
        return Impatient(self.count if self.count == 2 else -9)


def small(a):
    return a.count < 2


def poke(a):
    return Change(tells=[("a", "x")])


def origins():
    moves = [[Crash("a"), Restart("a")], Inject("a", "x")]
    return Network([{"a": Counter(n)} for n in (0, 1)], moves=moves, always=[small])


def namesakes():
    tell = Inject("a", "x")
    return Network({"a": Counter()}, moves=[tell], may=[tell], at_most=1, always=[small])


def function_move():
    return Network({"a": Counter()}, moves=[poke, Inject("a", "x")], always=[small])


def repeated_request():
    moves = [[Inject("a", 1), Inject("a", 2)]]
    return Network({"a": Impatient(), "b": Counter()}, [], moves, eventually_always=[small])


def discarded_request():
    moves = [[Inject("b", "dial"), Crash("b"), Inject("a", "x")]]
    return Network({"a": Counter(1), "b": Counter()}, [], moves, always=[small])


@dataclass(frozen=True)
class Ticker:
    period: int
    phase: int = 0

    def timers(self):
        return {"tick": 1}

    def timeout(self, name):
        return Ticker(self.period, (self.phase + 1) % self.period)


def idle_at_rest():
    return Network({"a": Counter(1), "b": Ticker(1)}, moves=[Inject("a", "x")], when_quiescent=[small])


def idle_in_cycle():
    return Network({"a": Counter(2), "b": Ticker(1), "c": Ticker(2)}, eventually_always=[small])
