"""Random programs reach the same observations as under an explorer that deep-copies its nodes.

That explorer shares no code with the checker and never compares nodes: it identifies a node by the
sequence of its inputs and choices.
"""

import random
from copy import deepcopy
from dataclasses import dataclass
from functools import cache

from roamcheck import LATER, Inject, Network, Node, check

WRITES = [
    "s.d[m] = 0", "s.d[m] = False", "s.d[m] = s.x", "s.d[m] = s.d.pop(m, 0)", "s.e[m] = []",
    "s.d.pop('b', None)", "s.d and s.d.popitem()", "s.e = s.d", "s.d, s.e = s.e, dict(s.d)",
    "s.y = s.x", "s.y = s.x[:]", "s.x.append(0)", "s.x = []", "setattr(s, m, 0)",
    "s.e |= s.d", "s.r = s.t", "s.r = Record(0)", "s.d[s.choose('ab')] = 0",
    "sender or s.send(s.peer, s.d)", "sender or s.send(s.peer, [*s.e, 'c'][0])",
    "return LATER if [*s.d][:1] == ['b'] else None",
]  # fmt: skip
READS = [
    "len(s.d)", "len(s.e)", "len(s.y)", "''.join(sorted(s.d))", "repr(s.d.get('a'))",
    "''.join(s.d)", "next(iter(s.e), 0)", "s.x is s.y", "s.r is s.t", "[*vars(s)][-1]",
]  # fmt: skip
CONDITIONS = ["True", "True", "m == 'a'", "m != 'c'", "s.n == 2", "s.n > 2", "sender"]
INPUTS = (("p", "a"), ("p", "b"), ("p", "c"), ("q", "b"))
PEERS = {"p": "q", "q": "p"}
TEMPLATE = """
class Subject(Base):
    def __init__(s, peer):
        s.peer, s.n, s.out, s.r, s.t = peer, 0, None, Record(0), Record(0)
        s.d, s.e, s.x, s.y = dict(), dict(), [], []
    def observe(s):
        return s.n, s.out, {observed}
    def receive(s, sender, m):
        s.n += 1
        if isinstance(m, dict): m = m.popitem()[0] if m else 'a'
        {body}
"""


@dataclass(frozen=True)
class Record:
    key: int


class PlainNode:
    """Records sends outside `vars(self)`. A program calls `choose` at most once per input."""

    __slots__ = ("choice", "has_chosen", "outbox")

    def send(self, to, message):
        self.outbox.append(deepcopy(message))

    def choose(self, options):
        self.has_chosen = True
        return options[self.choice]


def random_program(rng):
    statements = ["s.d[m] = 0", *rng.sample(WRITES, 4), f"s.out = {rng.choice(READS)}"]
    rng.shuffle(statements)
    lines = [f"if {rng.choice(CONDITIONS)}: {statement}" for statement in statements]
    return TEMPLATE.format(observed=rng.choice(READS), body="\n        ".join(lines))


def define(source, base):
    namespace = {"__name__": "program", "Base": base, "Record": Record, "LATER": LATER}
    exec(source, namespace)
    return namespace["Subject"]


@dataclass(eq=False)
class Envelope:
    sender: str | None
    message: object


def reactions(node, envelope):
    results = []
    for choice in (0, 1):
        after = deepcopy(node)
        after.choice, after.has_chosen, after.outbox = choice, False, []
        if after.receive(envelope.sender, deepcopy(envelope.message)) is not LATER:
            results.append((after, tuple(Envelope(PEERS[node.peer], m) for m in after.outbox)))
        if not after.has_chosen:
            break
    return results


def successors(state, react):
    nodes, inboxes, pending = state
    heads = [(index, inbox[0]) for index, inbox in enumerate(inboxes) if inbox]
    for index, envelope in (*pending, *heads):
        step = -1 if index else 1
        for after, sent in react(nodes[index], envelope):
            own = inboxes[index][bool(envelope.sender) :]
            yield (
                (after, nodes[1 - index])[::step],
                (own, inboxes[1 - index] + sent)[::step],
                tuple(item for item in pending if item[1] is not envelope),
            )


def depths_by_copying(source):
    """Return each reachable observation with the length of a shortest path to it."""
    kind, react = define(source, PlainNode), cache(reactions)
    pending = tuple(("pq".index(to), Envelope(None, message)) for to, message in INPUTS)
    level, depths, depth = {((kind("q"), kind("p")), ((), ()), pending)}, {}, 0
    while level:
        for (p, q), _, _ in level:
            depths.setdefault((p.observe(), q.observe()), depth)
        level, depth = {after for state in level for after in successors(state, react)}, depth + 1
    return depths


def compare(seed, engine):
    """Check one program against the oracle, and return whether any states were merged."""
    rng = random.Random(seed)
    source = random_program(rng)
    depths, kind, seen = depths_by_copying(source), define(source, Node), set()
    goal = rng.choice(sorted(depths, key=repr))

    def run(invariant, **options):
        nodes = {name: kind(peer) for name, peer in PEERS.items()}
        network = Network(nodes, None, [Inject(*entry) for entry in INPUTS], always=[invariant])
        result = check(network, engine=engine, strict=False, **options)
        assert not result.failure, source
        assert not result.disagreements, source
        return result

    def reachable(p, q):
        seen.add((p.observe(), q.observe()))
        return (p.observe(), q.observe()) in depths

    def avoids_goal(p, q):
        return (p.observe(), q.observe()) != goal

    result = run(reachable, reduce=False)
    assert result.ok, source
    assert seen >= depths.keys(), source
    trace = run(avoids_goal)[avoids_goal].trace
    assert trace is not None, source
    assert trace.length == depths[goal], source
    merger = result.model.initial_states[0][0].node.merger
    return len(merger.by_state) > len(merger.by_digest)


def test_two_programs_agree():
    assert {compare(seed, "tabled") for seed in (7, 9)} == {True, False}


def test_programs_agree_on_every_engine(engine):
    assert {compare(seed, engine) for seed in range(3, 18)} == {True, False}


def test_20_further_programs_agree():
    merged = sum(compare(seed, "tabled") for seed in range(18, 38))
    assert 4 < merged < 16  # both sides of the merge rule are exercised
