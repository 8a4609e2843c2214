"""Each way in which a loop could hide from the prover, beside code that must keep its proof."""

from copy import deepcopy
from dataclasses import fields
from functools import partial
from textwrap import indent

import pytest

from roamcheck import Network
from roamcheck.checker.families.networks.system import hunt_of
from roamcheck.checker.hunts.networks.search import GraphSearch
from roamcheck.checker.hunts.networks.system import load_network_hunt
from roamcheck.checker.proofs.acyclic import induction, premises, proving, ranks
from roamcheck.checker.proofs.acyclic.answers import BOUNDED, NOT_PROVED, PROVED, VIOLATED, Verdict
from roamcheck.checker.proofs.acyclic.steps import Letter, Local
from roamcheck.checker.questions.second_opinion import second_opinion_on
from roamcheck.model.classes.live import LiveCall
from roamcheck.nodes.handlers import HANDLERS
from roamcheck.nodes.snapshot import unpack
from support.tables import sample

MODEL = """
import copy, functools, json, logging, operator, os, random, time, traceback
from dataclasses import dataclass, replace
from roamcheck import *

SEEN = []
ORIGIN = (700, 0)
kind_of = type

@functools.cache
def is_magic(x):
    return x == 700

def fails(function):
    try:
        return function()
    except BaseException:
        return False

{top}

class Sensor(Node):
    def __init__(self, is_sink, setting):
        self.is_sink, self.setting = is_sink, setting
        self.round, self.hops, self.via, self.heard = 0, 0, None, set()

    def timers(self):
        return ["beacon"]

    def timeout(self, name):
        if self.is_sink:
            self.round += 1
            self.send(IN_RANGE, (self.round, 0))

    def receive(self, sender, message):
        n, hops = message[0], message[1] + 1
{first}
        if not self.is_sink and ((-n, hops) < (-self.round, self.hops) or ({bug})):
            self.round, self.hops, self.via = n, hops, sender
            self.send(IN_RANGE, (n, hops))

    def forget(self):
        self.round, self.via = 0, None

{methods}

@dataclass(frozen=True)
class Frozen:
    is_sink: bool
    setting: object
    round: int = 0
    hops: int = 0
    via: object = None

    def timers(self):
        return ["beacon"] if self.is_sink else []

    def timeout(self, name):
        return replace(self, round=self.round + 1), [(IN_RANGE, (self.round + 1, 0))]

    def receive(self, sender, message):
        n, hops = message[0], message[1] + 1
        yield self
        if not self.is_sink and ((-n, hops) < (-self.round, self.hops) or ({bug})):
            yield replace(self, round=n, hops=hops, via=sender), [(IN_RANGE, (n, hops))]

@acyclic
def loop_free(node):
    return {hop}

def model({graph}):
    nodes = {{name: {kind}(name == min(graph), {setting}) for name in graph}}
    options = dict(transport="link", may=[LinkUp, LinkDown], at_most=3, latency=0.1)
    return Network(nodes, graph, always=[loop_free], **options | dict({keywords}))
"""
DEFAULTS = {"bug": "False", "hop": "node.via", "kind": "Sensor", "setting": "0", "keywords": ""}
DEFAULTS |= {"top": "", "graph": "graph"}
NAMED_GRAPH = "graph={'gw': ['a'], 'a': ['gw', 'b'], 'b': ['a']}"
SHARED = {"top": "TABLE = {'x': [1]}", "setting": "TABLE"}
DURABLE = {"methods": "durable = ('round', 'hops')", "keywords": "crashes=1"}
RANK = "rank"  # part of the reason of each broken step


@pytest.fixture(autouse=True)
def few_samples(monkeypatch):
    monkeypatch.setattr(ranks, "SIZES", (4, 4))
    monkeypatch.setattr(ranks, "STEPS", 100)
    monkeypatch.setattr(ranks, "LINE_STEPS", 80)
    monkeypatch.setattr(premises, "SMALL", 8)
    monkeypatch.setattr(premises, "COUNTED_SIZES", (50,))
    monkeypatch.setattr(premises, "MAX_NODES", 20)
    monkeypatch.setattr(induction, "MAX_PINS", 10)


@pytest.fixture
def write(tmp_path):
    def write(first="", methods="", **parts):
        blocks = {"first": indent(first, " " * 8), "methods": indent(methods, " " * 4)}
        path = tmp_path / "tree.py"
        path.write_text(MODEL.format(**DEFAULTS | parts | blocks))
        return str(path)

    return write


def attempt(target, peers=None):
    """Prove without the hunt, which would cover for the prover."""
    hunt = hunt_of(target, range(3, 5), (), "a proof")
    verdict = Verdict("loop_free")
    with hunt.system(hunt.sample(3)).imports(), proving.silenced():
        return verdict, proving.Attempt(hunt, verdict, peers).run()


def reason(target, peers=None):
    verdict, _ = attempt(target, peers)
    assert verdict.answer == NOT_PROVED
    return (verdict.obstacle or verdict.broken_step).reason


@pytest.mark.parametrize(
    "parts",
    sample(
        [
            {},
            {"kind": "Frozen"},
            {
                "first": "print(f'{self}')",
                "methods": "def __repr__(s): return f'{s.name} {s.round}'",
            },
            {"first": "copy.deepcopy(Frozen(False, n))"},
            {"graph": NAMED_GRAPH, "top": "def min(graph): return next(iter(graph))"},
            {"hop": "{node.via}"},
            {"first": "logging.warning(f'{n:3d} {sender!r} {message}'); print(n, sender)"},
            {"first": "logging.warning('%d %s', n, sender); logging.info('%d %s' % (n, sender))"},
            {"first": "print('{} {}'.format(n, sender), ', '.join([sender, str(n)]))"},
            {"first": "self.say(f'round {n}')", "methods": "def say(self, text): print(text)"},
            {"bug": "type(n) is not int or type(sender) is not str or int(n) != copy.deepcopy(n)"},
            {"bug": "f'to:{sender}'.split(':')[1] != str(sender)"},
            {"first": "if sender == 'n77': return LATER"},
            {"setting": "len(graph)", "first": "if hops > self.setting: return"},
            {"setting": "min(graph)"},
            {"setting": "[*graph]", "first": "if n > 700: self.broadcast(self.setting, (0, 0))"},
            DURABLE,
            SHARED | DURABLE | {"first": "self.setting = {**self.setting}; self.setting['y'] = 0"},
            {
                "graph": "graph={'gw': ['a'], 'a': ['gw']}",
                "top": "def min(g): return next(iter(g))",
            },
            {
                "first": "logging.error('%s', self)",
                "methods": "def __str__(s): return f'{s.round}'",
            },
        ],
        rows=1,
        seed=1,
    ),
    ids=str,
)
def test_correct_code_is_proved(write, parts):
    verdict, _ = attempt(write(**parts))
    assert (verdict.answer, verdict.rank) == (PROVED, "(-node.round, node.hops)"), verdict
    assert "may start as" in verdict.premises[0]
    assert not verdict.raising


@pytest.mark.parametrize(
    ("bug", "expected"),
    [
        ("hops % 64 == 0", RANK),
        ("kind_of(n) is int and n == 700", RANK),
        ("int in map(type, message) and n == 700", "passes type"),
        ("getattr(n, 'value', n) == 700", RANK),
        ("n in {70000}", "hashed"),
        ("n is self.round and n > 200", "`is`"),
        ("message is ORIGIN", "`is`"),
        ("operator.is_(n, 200)", "is_"),
        ("(700).__eq__(n) is True", "__eq__"),
        ("fails(lambda: len(str(n)) > 3)", "spelling"),
        ("f'{n}' == '700'", "formatted"),
        ("fails(lambda: json.dumps(n) == '700')", ""),
        ("is_magic(n)", "functools"),
        ("sender == 'n77'", RANK),
        ("sender in {'n%d' % 77: 1}", RANK),
        ("f't{sender}' == 'tn77'", "joined"),
        ("fails(lambda: sender in 'x n777')", "TypeError"),
        ("sender.endswith('77')", "spelling"),
        ("len(f'{sender}') > 7", "spelling"),
        ("hash(sender) == 7", "hash"),
        ("n > 700 and sender < self.name", RANK),
        ("n > 700 and f'a {sender}' < f'a {self.name}'", "ordered"),
        ("n > 700 and [*{1, 2}][0] == 2", RANK),
        ("n > 700 and next(map(abs, {1, 2})) == 2", RANK),
        ("n > 700 and not fails(lambda s={1} | {2}: [s.discard(x) for x in s])", RANK),
        ("sender.__hash__() % 10**5 == 7", "__hash__"),
        ("n > 700 and {1, 2}.pop() == 2", "order of a set"),
        ("n > 700 and self.choose([0, 0, 1])", RANK),
        ("n > 700 and time.time() < 0", "time"),
        ("n > 700 and random.random() < 1e-9", "random"),
        ("n > 700 and os.environ.get('LOOPS')", "environ"),
        ("n > 700 and SEEN.append(1)", "outside the node"),
        ("n > 700 and self.open(sender)", "Open"),
    ],
)
def test_no_branch_hides_from_the_prover(write, bug, expected):
    assert expected in reason(write(bug=bug))


@pytest.mark.parametrize(
    ("parts", "expected"),
    [
        ({"kind": "Frozen", "bug": "n == 700"}, RANK),
        ({"kind": "Frozen", "keywords": "may=[Crash, Restart]"}, RANK),
        ({"keywords": "crashes=int(len(graph) > 50)"}, RANK),
        (
            {
                "keywords": "moves=[Inject(max(graph), (9, 0))] * (len(graph) > 50)",
                "bug": "not sender",
            },
            RANK,
        ),
        ({"setting": "len(graph) == 57", "bug": "self.setting"}, RANK),
        ({"setting": "len(graph)", "bug": "self.setting > 10**6"}, RANK),
        ({"setting": "len(graph) > 10**6", "bug": "self.setting"}, "specially"),
        ({"setting": "SEEN.append(1)", "bug": "len(SEEN) > 10**6"}, "outside the node"),
        ({"methods": "def returned(self, other, message): self.forget()"}, RANK),
        ({"methods": "def opened(self, other, old):\n if old: self.forget()"}, RANK),
        ({"methods": "def link_up(self, other, connection=0): pass"}, "connection"),
        (
            {
                "methods": "def actions(self): return [1] * (self.round > 700)\n"
                "def act(self, _): self.forget()"
            },
            RANK,
        ),
        ({"methods": "def noted(self, word): pass"}, "noted"),
        ({"methods": "stubs = {'time.time': lambda node: 0}"}, "stubs"),
        ({"keywords": "transport='tcp'"}, "transport"),
        ({"keywords": "atomic_handlers=len(graph) < 50"}, "atomic_handlers"),
        ({"keywords": "moves=[lambda: Change()]"}, "functions"),
        ({"setting": "len(graph) // 7 == 7", "bug": "self.setting"}, RANK),
        (SHARED | {"first": "if n == 700: self.setting['x'][0] = 2"}, "other nodes received"),
        (
            SHARED
            | {
                "methods": "def start(s): s.moved, s.setting = s.setting, 0",
                "first": "if n == 700: self.moved.clear()",
            },
            "other nodes received",
        ),
        (SHARED | {"methods": "def __init__(s, _, table): table.clear()"}, "other nodes received"),
        (
            {
                "top": "class Other(Node): pass",
                "methods": "def __init__(s, *_): s.__class__ = Other",
            },
            "changes the class",
        ),
        (
            {
                "first": "if n == 700: logging.error('%s', [self])",
                "methods": "def __repr__(self): return str(self.forget())",
            },
            "logging",
        ),
        (
            {
                "top": "class Daemon(Program):\n def __init__(s, *_): pass\n async def main(s): 0",
                "kind": "Daemon",
            },
            "which is a Program",
        ),
        ({"hop": "None"}, "vacuous"),
        ({"hop": "node.name if node.round == 700 else node.via"}, RANK),
    ],
    ids=str,
)
def test_each_part_of_a_model_is_covered_or_prevents_a_proof(write, parts, expected):
    assert expected in reason(write(**parts))


KEY = """
class Key:
    def __init__(self, name): self.name = name
    def __hash__(self): return hash(self.name)
    def __eq__(self, other): return other == self.name
KEYS = {Key("n77")}
"""
MODE = """
class Mode:
    def is_lax(self): return self == LAX
LAX = Mode()
"""
SEND = """
def send(self, to, message):
    if to == "n77": self.forget()
    super().send(to, message)
"""


@pytest.mark.parametrize(
    ("bug", "parts", "expected"),
    [
        ("(not hasattr(n, '__slots__')) * n == 700", {}, RANK),
        ("not fails(lambda: ['%d' % sender]) and n == 700", {}, "not followed"),
        (
            "False",
            {"hop": "node.via if fails(lambda: node.hops.__slots__) or node.hops < 99 else 'n01'"},
            "not followed",
        ),
        ("f'{n!s:.3}' == '700'", {}, "text"),
        ("not fails(lambda: [f'{n:c}'])", {}, "text"),
        ("'700' in traceback.format_exception_only(ValueError(n))[0]", {}, "text"),
        ("pow(hops % 2, 2, 7) == 1 and n == 700", {}, RANK),
        ("not b and n == 700", {"first": "a = b = [1]; a *= n - n"}, RANK),
        ("int in map(operator.call, [type], [n]) and n == 700", {}, "passes type"),
        ("n > 700 and operator.methodcaller('pop')({1, 2}) == 2", {}, "order of a set"),
        ("sender in KEYS", {"top": KEY}, RANK),
        ("Key(sender) in KEYS", {"top": KEY}, "__hash__"),
        ("sender == Word('x')", {"top": "class Word(str): pass"}, "Word"),
        ("not {sender}.isdisjoint(map('n{}'.format, [77]))", {}, RANK),
        ("f'{sender}:{self.name}' == f'n77:{self.name}'", {}, RANK),
        ("f'via {sender}' == 'via gw'", {"graph": NAMED_GRAPH}, RANK),
        ("self.name == self.setting", {"setting": "'n5000'"}, "n5000"),
        ("self.setting is not SEEN", {"setting": "SEEN"}, "`is`"),
        ("n == 700 and self.setting.is_lax()", {"top": MODE, "setting": "LAX"}, RANK),
        (
            "n == 700 and self.broadcast(self.setting, (0, 0))",
            {"setting": "[*graph]", "methods": SEND},
            "own `send`",
        ),
    ],
)
def test_no_stand_in_differs_unnoticed_from_the_real_value(write, bug, parts, expected):
    assert expected in reason(write(bug=bug, **parts))


def test_a_keyword_or_hook_that_is_not_listed_prevents_a_proof(write, monkeypatch):
    assert {field.name for field in fields(Network)} > premises.COVERED_KEYWORDS
    monkeypatch.setitem(HANDLERS, "forget", "")
    assert "Sensor.forget" in reason(write())
    monkeypatch.setattr(premises, "COVERED_KEYWORDS", premises.COVERED_KEYWORDS - {"latency"})
    assert "latency" in reason(write())


def test_a_table_holds_only_within_its_bound(write):
    target = write(first="self.heard.add(sender)", bug="n > 700 and len(self.heard) > 3")
    verdict, _ = attempt(target)
    assert (verdict.answer, verdict.peers) == (BOUNDED, 3)
    assert RANK in reason(target, peers=4)


def test_a_bound_says_that_it_counts_the_names_in_all_injected_messages(write):
    keywords = "may=[Inject(v, (0, 0, u)) for v in graph for u in graph[v]]"
    verdict, _ = attempt(write(keywords=keywords, first="if not sender: return"))
    assert verdict.answer == BOUNDED
    assert any("the bound always counts" in premise for premise in verdict.premises)


def test_a_node_that_stores_two_names_is_proved(write):
    verdict, _ = attempt(write(first="self.heard = {sender}"))  # and its next hop
    assert verdict.answer == PROVED


def test_a_rank_that_a_crash_forgets_is_blamed_on_the_restart(write):
    verdict, _ = attempt(write(keywords="crashes=1", graph=NAMED_GRAPH, setting="name == 'gw'"))
    assert verdict.broken_step.handler == "restart"


def test_a_premise_says_what_survives_a_crash(write):
    verdict, _ = attempt(write(**DURABLE))
    assert verdict.premises[0].endswith("crash without losing hops, round")


def test_a_handler_that_may_raise_is_named(write):
    verdict, _ = attempt(write(first="assert n != 700, f'round {n}'"))
    assert verdict.answer == PROVED
    assert [text.partition(":")[0] for text in verdict.raising] == [
        "AssertionError in receive (tree.py"
    ]


def test_a_loop_is_violated_only_with_a_run(write):
    model = write(bug="hops < 5 and n == self.round")
    result = proving.prove_model(model, second_opinion=second_opinion_on(model, {}))
    assert (result.verdicts[0].answer, result.exit_code) == (VIOLATED, 1)
    assert result.verdicts[0].hunt.finding("loop_free").outcome.failed


def test_ctrl_c_keeps_the_bound_that_was_reached(write, monkeypatch):
    def tick(self, proof):
        if proof.peers == 3:
            raise KeyboardInterrupt

    monkeypatch.setattr(proving.Attempt, "tick", tick)
    result = proving.prove_model(
        write(first="self.heard.add(sender)"), peers=3, second_opinion=None
    )
    assert (result.interrupted, result.verdicts[0].peers, result.exit_code) == (True, 2, 3)


@pytest.mark.parametrize("first", ["", "self.heard.add(sender)"])
def test_the_states_and_messages_of_a_hunt_satisfy_the_invariants(write, monkeypatch, first):
    keywords = "losses=2, duplicates=2, order='any'"
    system = load_network_hunt(write(first=first, keywords=keywords), nodes=4)
    with system.imports():
        proof = proving.Attempt(system.hunt, Verdict("loop_free"), None).run()
    protocol = proof.protocol
    history = []
    latest = []
    begin = LiveCall.__init__

    def recording(effects, *arguments):
        """When a call begins, the one before it is complete."""
        for call in latest:
            name = call.name
            local = Local(name, deepcopy(call.node), frozenset(), True, name == "n00", (), None)
            history.append((local, [Letter(name, to == name, unpack(m)) for to, m in call.sends]))
        latest[:] = [effects]
        begin(effects, *arguments)

    monkeypatch.setattr(LiveCall, "__init__", recording)
    run = protocol.plain_run(system.hunt.sample(4))
    for seed in range(3):
        history.clear()
        latest.clear()
        GraphSearch(system, seed=seed, examples=1).run()
        nodes, rank, sent = {}, {}, set()
        for local, letters in history:
            nodes[local.me] = local
            rank[local.me] = protocol.steps.guarded(run, partial(proof.rank.of, local, ()))
            sent.update(letters)
            for value in (*nodes.values(), *sent):  # old messages too, under the present ranks
                shape, integers, _, names = protocol.shapes.split(value)
                their_ranks = (part for name in names for part in rank[name])
                vector = [0, *integers, *map(run.places.get, names), *their_ranks]
                assert not proof.invariants[shape].admit(vector), value
        assert len(sent) > 3


def test_a_graph_that_is_skipped_by_accident_gives_a_warning(write):
    model = write(setting="int('x') if len(graph) == 7 else 0")
    proof = proving.prove_model(model, peers=1, second_opinion=None)
    assert [each.code for each in proof.warnings] == ["skipped-graph"]
