"""A pass does not rest on one draw or one set order, in the model's function or at import."""

import random
import subprocess
import sys
from textwrap import indent

import pytest

import roamcheck
from support.commands import roamcheck as command

MODEL = """\
import functools, graphlib, os, random, secrets, time, uuid
from email.utils import make_msgid
from roamcheck import Inject, Network, Node
NAMES = {{"x", "y", "z"}}
{top}
class Peer(Node):
    def __init__(self, value):
        self.value, self.seen = value, None
    def receive(self, sender, message):
        self.seen = {read}
def fine(net):
    return True
def model(graph={{"a": ["b"], "b": ["a"]}}):
    value, moves = 0, [Inject(min(graph), "go")]
{body}
    nodes = {{name: Peer(value) for name in graph}}
    return Network(nodes, graph, moves=moves, always=[fine])
"""
DRAW, ORDER, IMPORT = "unexplored-random", "set-order", "import-time-value"
KINDS = DRAW, ORDER, IMPORT


@pytest.fixture
def write(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    state = random.getstate()
    random.seed()  # an earlier test may have left a seed

    def write(body="", top="", read="1"):
        text = MODEL.format(top=top, body=indent(body, "    "), read=read)
        (path := tmp_path / "drawing.py").write_text(text)
        return path

    yield write
    random.setstate(state)


def doubts(result):
    return [each.code for each in result.warnings if each.code in KINDS]


@pytest.mark.parametrize(
    ("body", "top", "read", "code"),
    [
        ("value = random.randint(1, 1000)", "", "1", DRAW),
        ("value = random.random() < 1e-6", "", "1", DRAW),
        ("value = random.random() > 1 - 1e-6", "", "1", DRAW),
        ("value = uuid.uuid4().hex", "", "1", DRAW),
        ("value = secrets.token_hex()", "", "1", DRAW),
        ("value = random.Random(int(time.time())).random()", "", "1", DRAW),
        ("value = RNG.choice('ab')", "RNG = random.Random()", "1", DRAW),
        ("value = hash('a') % 3", "", "1", DRAW),
        ("value = random.Random(os.getpid()).random()", "", "1", DRAW),
        ("value = draw()", "draw = functools.cache(lambda: random.random())", "1", DRAW),
        ("value = P", "P = random.randint(1, 9)", "1", DRAW),
        ("T['p'] = random.random()", "T = {}", "T['p']", DRAW),
        ("Peer.p = random.random()", "", "self.p", DRAW),
        ("moves = [Inject('a', random.randrange(9))]", "", "1", DRAW),
        ("import numpy\nvalue = int(numpy.random.randint(99))", "", "1", DRAW),
        ("value = list(NAMES)", "", "1", ORDER),
        ("value = min(NAMES, key=lambda n: n == 'x')", "", "1", ORDER),
        ("value = dict.fromkeys(NAMES)", "", "next(iter(self.value))", ORDER),
        ("moves = [Inject('a', n) for n in NAMES]", "", "1", ORDER),
        ("", "X = make_msgid(domain='a')", "X", IMPORT),
        ("", "def new():\n    return make_msgid(domain='a')[1:]\nX = new()", "X", IMPORT),
        ("", "X = min(NAMES, key=lambda n: n == 'x')", "X", IMPORT),
        ("", "R = dict(x=1, y=2, z=2)\nX = max(NAMES, key=R.get)", "X", IMPORT),
        ("", "X = list(NAMES)\nX.sort(key=str.isupper, reverse=True)", "X[0]", IMPORT),
        ("", "X = [*graphlib.TopologicalSorter({'a': NAMES}).static_order()]", "X[0]", IMPORT),
        (
            "",
            "import networkx as nx\nX = nx.dominating_set(nx.path_graph('ab'))",
            "'a' in X",
            IMPORT,
        ),
    ],
)
def test_what_differs_between_processes_is_doubted(write, body, top, read, code):
    assert doubts(roamcheck.check(write(body, top, read))) == [code]


@pytest.mark.parametrize(
    ("body", "top", "read"),
    [
        ("value = random.Random(0xDEADBEEF).random()", "", "1"),
        ("random.seed(1)\nvalue = random.random()", "", "1"),
        ("value = random.random()", "random.seed(2)", "1"),
        ("value = RNG.random(), sorted(list(NAMES))", "RNG = random.Random(1)", "1"),
        ("value = sorted(random.sample(range(5), 5))", "", "1"),
        ("print(uuid.uuid4(), time.time())", "", "1"),
        ("CALLS.append(random.random())", "CALLS = []", "1"),
        ("value = min(NAMES, key=lambda n: n != 'x')", "", "1"),
        ("graph = {n: list(NAMES - {n}) for n in NAMES}\nmoves = []", "", "1"),
        ("class Local: pass\nvalue = Local(), random.random() < 2", "", "1"),
        ("", "X = make_msgid(domain='a')\nP = random.random()", "1"),
        ("", "X = min(NAMES, key=lambda n: n != 'x')", "X"),
        ("", "X = min(sorted(NAMES), key=lambda n: 0)", "X"),
        ("", "import heapq\nX = sorted(heapq.merge(NAMES, 'ab'))", "X[0]"),
        ("", "import networkx as nx\nX = nx.shortest_path(nx.path_graph('abc'), 'a', 'c')", "X[1]"),
        ("", "import enum, re\nE = enum.Enum('E', 'A B')\nX = re.compile('[ab]'), E.A", "X[1]"),
    ],
)
def test_what_all_processes_agree_on_is_not(write, body, top, read):
    assert doubts(roamcheck.check(write(body, top, read))) == []


def test_the_seed_of_an_earlier_model_excuses_no_draw(write):
    assert doubts(roamcheck.check(write("random.seed(3)"))) == []
    assert doubts(roamcheck.check(write("value = random.random()"))) == [DRAW]


@pytest.mark.parametrize(
    ("effect", "codes"),
    [
        ("with open('log', 'a') as log: log.write('x')", []),
        ("os.write(os.open('log', os.O_APPEND | os.O_CREAT | os.O_WRONLY), b'x')", [DRAW]),
    ],
)
def test_a_side_effect_happens_once(write, effect, codes, tmp_path, capsys):
    result = roamcheck.check(write(f"print('built', random.random())\n{effect}"))
    assert (doubts(result), (tmp_path / "log").read_text()) == (codes, "x")
    assert capsys.readouterr().out.count("built") == 1


def test_a_further_call_gets_the_arguments_as_they_were(write):
    path = write("random.random()\ngraph['a'].pop()")
    assert doubts(roamcheck.check(path, params={"graph": {"a": ["b", "b"], "b": ["a"]}})) == []


@pytest.mark.parametrize(
    "arguments",
    [
        "check drawing.py --nodes 3",
        "hunt drawing.py --nodes 3-4 --seeds 3",
    ],
)
def test_a_draw_on_some_graphs_only_is_doubted(write, arguments):
    write("if all(len(near) == 2 for near in graph.values()):\n    value = random.random()")
    result = command(*arguments.split(), "--workers", "1")
    assert (result.returncode, DRAW in result.stdout) == (3, True)


def test_pytest_watches_the_import_of_a_model(write, tmp_path):
    write(top="X = make_msgid(domain='a')", read="X")
    test = "from drawing import model\ndef test_it(roamcheck):\n    roamcheck(model).holds('fine')"
    (tmp_path / "test_it.py").write_text(test)
    done = subprocess.run([sys.executable, "-m", "pytest"], capture_output=True, text=True)
    assert (done.returncode, "X depends on email.utils.make_msgid()" in done.stdout) == (1, True)


TIE = """
import os, random
from roamcheck import Network, Node
{top}
class Peer(Node):
    def __init__(self, other):
        self.other, self.is_done = other, False
    def start(self):
        self.coin = random.randrange(2)
        self.send(self.other, self.coin)
    def receive(self, sender, coin):
        self.is_done = coin != self.coin
        if not self.is_done:
            self.start()
def done(a, b):
    return a.is_done and b.is_done
def model():
    {body}
    return Network({{"a": Peer("b"), "b": Peer("a")}}, eventually_always=[done])
"""


@pytest.mark.parametrize(
    ("top", "body", "expected"),
    [
        ("random.seed(42)", "", [DRAW]),
        ("", "random.seed(2**40)", [DRAW]),
        ("random.seed(os.urandom(8))", "", []),
        ("", "", []),
    ],
)
def test_processes_that_share_a_seed_may_never_break_a_tie(tmp_path, top, body, expected):
    (tmp_path / "tie.py").write_text(TIE.format(top=top, body=body))
    assert [each.code for each in roamcheck.check(tmp_path / "tie.py").doubts] == expected
