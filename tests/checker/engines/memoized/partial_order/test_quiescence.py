"""Partial-order reduction on networks with independent parts, cycles and self-loops."""

from dataclasses import dataclass
from random import Random

from roamcheck import Network, check
from roamcheck.checker.engines import auto
from roamcheck.checker.engines.memoized.partial_order import attempt

PEERS = {"a": "b", "b": "a", "c": "d", "d": "c"}


def two_pairs(seed):
    """Return two unconnected pairs of nodes whose timers follow random automata."""
    rng = Random(seed)
    targets = {
        (name, k): rng.choice([[], [k], [k, min(k + 1, 3)], [min(k + 1, 3)], [rng.randrange(4)]])
        for name in PEERS
        for k in range(4)
    }

    @dataclass(frozen=True)
    class Automaton:
        name: str
        state: int = 0

        def start(self):
            return self, [(PEERS[self.name], n) for n in range(2)]

        def receive(self, sender, n):
            return Automaton(self.name, (self.state + n) % 4)

        def timers(self):
            return {"tick": 1} if targets[self.name, self.state] else {}

        def timeout(self, name):
            yield from (Automaton(self.name, k) for k in targets[self.name, self.state])

    def allowed(a, c):
        return (a.state + c.state) % 3 != seed % 3

    nodes = {name: Automaton(name) for name in PEERS}
    return Network(nodes, [("a", "b"), ("c", "d")], when_quiescent=[allowed])


def test_reduction_keeps_quiescent_states_and_never_calls_a_longer_trace_shortest(monkeypatch):
    monkeypatch.setattr(auto, "COMPILE_THRESHOLD", 10)
    monkeypatch.setattr(attempt, "estimate_gain", lambda *_: 100)
    pruned = 0
    for seed in range(10):
        full, reduced = (check(two_pairs(seed), reduce=reduce) for reduce in (False, True))
        assert reduced.stats.quiescent == full.stats.quiescent
        assert reduced["allowed"].status == full["allowed"].status
        if reduced["allowed"].shortest:
            assert reduced["allowed"].trace.length == full["allowed"].trace.length
        pruned += full.stats.states - reduced.stats.states
    assert pruned
