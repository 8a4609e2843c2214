"""A cycle refutes liveness only if a fair scheduler can stay in it whatever the draws give."""

from textwrap import dedent, indent

import pytest

import roamcheck
from roamcheck.checker.core.zones import check as timed
from roamcheck.checker.hunts.networks import real_runs
from roamcheck.checker.verdicts.verdict import ZONES, Reliance
from support import commands

RADIO = """
import random
from roamcheck import LATER, LinkDown, LinkUp, Network, Node

class Radio(Node):
    def __init__(self):
        self.done, self.level, self.table = False, 0, dict(a=0, b=0, c=0)

    def timers(self):
        return [] if self.done else ["try"]

    def timeout(self, name):
{body}

    def receive(self, sender, message):
        self.level += message

def done(radio):
    return radio.done

def low(radio):
    return abs(radio.level) < 3

def model():
    return Network({{"radio": Radio()}}, {options})
"""
COIN = "random.choice([0, 1])"
BOUNDED = "constraint=low, capacity=1, eventually_always=[done]"


@pytest.fixture(autouse=True)
def _few_real_runs(monkeypatch):
    monkeypatch.setattr(real_runs, "LEAST_RUNS", 5)
    monkeypatch.setattr(real_runs, "MOST_RUNS", 5)


def write(folder, text):
    (path := folder / "m.py").write_text(dedent(text), encoding="utf-8")
    return path


def radio(folder, body, options="eventually_always=[done]"):
    return write(folder, RADIO.format(body=indent(dedent(body), " " * 8), options=options))


def judged(path, **options):
    """Return what the pass of a model's only property rests on, or None if it is violated."""
    [prop] = roamcheck.check(path, strict=False, **options).properties.values()
    assert not prop.undecided, prop.reason
    return None if prop.failed else prop.reliance


BODIES = {
    "coin": (f"self.done = {COIN} == 1", Reliance.DRAWS),
    "no luck needed": (f"self.level = {COIN}; self.done = True", Reliance.NONE),
    "choose": ("self.done = self.choose([0, 1]) == 1", None),
    "choose, then draw": (f"self.done = self.choose([0, 1]) != {COIN}", Reliance.DRAWS),
    "draw, then choose": (f"self.done = {COIN} != self.choose([0, 1])", None),
    "choose avoids the draw": (f"self.done = self.choose([0, 1]) == 1 and {COIN} == 1", None),
    "weight 0": ("self.done = random.choices([False, True], [1, 0])[0]", None),
    "small weight": ("self.done = random.choices([False, True], [99, 1])[0]", Reliance.DRAWS),
    "real number": ("self.done = random.random() < 0.5", Reliance.PARTLY_TRIED_DRAWS),
    "idle real number": (f"self.done = random.random() < 2 and {COIN} == 1", Reliance.DRAWS),
    "order, then draw": ("self.done = random.choice([*set('xyz')]) == 'z'", Reliance.DRAWS),
    "order avoids the result": ("self.done = random.choice([*set('xyz')][:2]) == 'z'", None),
    "draw, then order": (f"k = {COIN}; self.done = [*set('xy')][k] == 'x'", None),
    "order between draws": (
        f"self.done = {COIN} == 1 and random.choice([*set('xy')]) == 'x'",
        Reliance.DRAWS,
    ),
    "deferred by a draw": (f"if {COIN}: return LATER\nself.done = True", Reliance.NONE),
    "good result deferred": (
        f"if {COIN}:\n    if self.choose([0, 1]): return LATER\n    self.done = True",
        None,
    ),
    # Both orders of the dict have the same results, but only in the first is the draw sure.
    "dict order": (
        f"""
        first = next(iter(self.table))
        self.done = ({COIN} if first == "a" else self.choose([0, 1])) == 1
        self.table = dict(b=0, a=0, c=0)
        """,
        None,
    ),
}


@pytest.mark.parametrize("name", BODIES)
def test_the_engines_tell_chance_from_the_scheduler(tmp_path, name):
    body, expected = BODIES[name]
    path = radio(tmp_path, body)
    for options in {}, {"debug": True}, {"engine": "reference"}:
        assert judged(path, **options) is expected, options


@pytest.mark.parametrize(
    "options", ["leads_to=[(low, done)]", "terminates=True", "latency=1, eventually_always=[done]"]
)
def test_each_kind_of_liveness_holds_with_probability_1(tmp_path, options):
    path = radio(tmp_path, f"self.done = {COIN} == 1", options)
    path.write_text(path.read_text().replace('["try"]', '{"try": 2}'))
    assert judged(path) is Reliance.DRAWS


@pytest.mark.parametrize("debug", [False, True])
def test_a_result_beyond_a_bound_is_no_way_out(tmp_path, debug):
    walk = "self.level = max(0, self.level + random.choice([-1, 1])); self.done = self.level == {}"
    assert judged(radio(tmp_path, walk.format(2), BOUNDED), debug=debug) is Reliance.DRAWS
    assert judged(radio(tmp_path, walk.format(-2), BOUNDED), debug=debug) is None


@pytest.mark.parametrize("debug", [False, True])
def test_a_result_that_only_leads_to_a_bound_is_doubted(tmp_path, debug):
    body = f"if self.level or {COIN}: self.level += 1"
    result = roamcheck.check(radio(tmp_path, body, BOUNDED), debug=debug)
    assert result.lenient["done"].reliance is Reliance.DEAD_ENDS
    assert "tight-bound:done" in [each.label for each in result.doubts]


def test_a_pass_says_that_it_rests_on_luck(tmp_path):
    prop = roamcheck.check(radio(tmp_path, f"self.done = {COIN} == 1"))["done"]
    assert prop.cells() == ("holds", "", "with probability 1")
    assert prop.to_json()["with_probability_1"]


@pytest.mark.parametrize("options", ["eventually_always=[done]", "leads_to=[(low, done)]"])
def test_real_runs_do_not_settle_the_doubt_about_a_partly_tried_draw(tmp_path, options):
    result = roamcheck.check(radio(tmp_path, "self.done = random.random() < 0.5", options))
    [name] = result.properties
    assert result.stats.real_runs is not None
    assert [each.label for each in result.doubts] == [f"unexplored-random:{name}"]
    assert not result.ok


PAIR = """
import random
from roamcheck import LinkDown, LinkUp, Network, Node

class Peer(Node):
    done = False
    {handlers}

class Judge(Node):
    done = False
    def receive(self, sender, message):
        self.done = self.done or message != {judge}

def done(a, b):
    return a.done or b.done

def model():
    return Network({{"a": Peer(), "b": Judge()}}, eventually_always=[done], {options})
"""
SENDS = "def timers(self): return ['t']\n    def timeout(self, name): self.send('b', {})"
SYNCHRONOUS = "synchronous=[('a', 'b')]"


@pytest.mark.parametrize(
    ("sent", "judge", "expected"),
    [("self.choose([0, 1])", COIN, Reliance.DRAWS), (COIN, "self.choose([0, 1])", None)],
)
def test_the_choices_of_two_handlers_in_one_step_keep_their_order(tmp_path, sent, judge, expected):
    text = PAIR.format(handlers=SENDS.format(sent), judge=judge, options=SYNCHRONOUS)
    assert judged(write(tmp_path, text)) is expected


@pytest.mark.parametrize(
    ("choice", "expected"), [(COIN, Reliance.DRAWS), ("next(iter(set('ab'))) == 'a'", None)]
)
def test_a_draw_in_returned_is_fair(tmp_path, choice, expected):
    handlers = (
        f"{SENDS.format(0)}\n    def returned(self, to, message): self.done |= bool({choice})"
    )
    text = PAIR.format(handlers=handlers, judge=0, options="links=[], may=[LinkUp('a', 'b')]")
    text = text.replace("message != 0", "True").replace("eventually", "capacity=1, eventually")
    assert judged(write(tmp_path, text)) is expected


def test_a_draw_in_a_handler_of_links_is_fair(tmp_path):
    text = f"""
    import random
    from roamcheck import Network, Node

    class Peer(Node):
        done = is_up = False
        def timers(self): return [] if self.done or self.name == "b" else ["t"]
        def timeout(self, name):
            self.close("b") if self.is_up else self.open("b")
            self.is_up = False
        def opened(self, other, instead_of):
            self.is_up = True
            self.done |= {COIN} == 1

    def done(a): return a.done

    def model():
        nodes = dict(a=Peer(), b=Peer())
        return Network(nodes, [], world="ideal", latency=0.5, eventually_always=[done])
    """
    text = text.replace('["t"]', '{"t": 1}')
    assert judged(write(tmp_path, text)) is Reliance.DRAWS


BACKOFF = """
import random
from roamcheck import Network, Node

class Contender(Node):
    def __init__(self, other):
        self.other, self.role, self.has_asked = other, None, False
    def start(self):
        self.timeout("wait")
    def timeout(self, name):
        self.has_asked = True
        self.send(self.other, "ask")
    def receive(self, sender, message):
        if message == "yes":
            self.role = "child"
        elif self.has_asked:
            self.has_asked = False
            self.set_timer("wait", random.choice({waits}))
        else:
            self.role = "root"
            self.cancel_timer("wait")
            self.send(self.other, "yes")

def elected(a, b):
    return {{a.role, b.role}} == {roles}

def model():
    nodes = dict(a=Contender("b"), b=Contender("a"))
    return Network(nodes, latency={latency}, eventually_always=[elected])
"""


def backoff(folder, waits, latency=1, roles=("root", "child")):
    return write(folder, BACKOFF.format(waits=waits, latency=latency, roles={*roles}))


@pytest.mark.parametrize(("waits", "expected"), [((1, 5), Reliance.DRAWS), ((1, 2), None)])
def test_zones_agree_with_ticks(tmp_path, monkeypatch, waits, expected):
    path = backoff(tmp_path, waits)
    assert judged(path, reduce=False) is expected
    monkeypatch.setattr(timed, "TRIAL_STATES", 1)
    monkeypatch.setattr(timed, "FEW_TICKS", 0)
    assert judged(path) is expected
    assert (ZONES in roamcheck.check(path).stats.reductions) == bool(expected)


@pytest.mark.parametrize(("long", "expected"), [(11.7, Reliance.DRAWS), (11.1, None)])
def test_rounded_durations_make_no_trap(tmp_path, long, expected):
    assert judged(backoff(tmp_path, (10.2, long))) is expected


@pytest.mark.parametrize("keeps", [True, False])
def test_zones_decide_gossip_if_exact_ticks_are_too_many(tmp_path, monkeypatch, keeps):
    model = f"""
    import random
    from roamcheck import Inject, Network, Node

    class Peer(Node):
        knows = False
        def start(self): self.set_timer("gossip", 30)
        def timeout(self, name):
            self.send(random.choice([n for n in "abc" if n != self.name]), self.knows)
            self.start()
        def receive(self, sender, knows): self.knows = knows or ({keeps} and self.knows)

    def knows(p: Peer): return p.knows

    def model():
        nodes, news = {{n: Peer() for n in "abc"}}, Inject("a", True)
        return Network(nodes, moves=[news], latency=0.01, eventually_always=[knows])
    """
    monkeypatch.setattr(timed, "TRIAL_STATES", 2_000)
    assert judged(write(tmp_path, model), max_states=5_000) is (Reliance.DRAWS if keeps else None)


@pytest.mark.parametrize(
    ("draw", "code", "text"),
    [
        (COIN, 0, "with probability 1"),
        ("random.random() < 0.5", 3, "unexplored-random"),
        ("self.choose([0, 1])", 1, "violated"),
    ],
)
def test_scopes_rest_on_the_graph_that_needs_luck(tmp_path, draw, code, text):
    model = f"""
    import random
    from roamcheck import Network, Node

    class Peer(Node):
        done = False
        def __init__(self, peers): self.peers = peers
        def start(self): self.receive(None, None)
        def receive(self, sender, message):
            self.done = len(self.peers) < 2 or bool({draw})
            if not self.done:
                self.send(self.name, 0)

    def done(p: Peer): return p.done

    def model(graph):
        nodes = {{n: Peer(sorted(graph[n])) for n in graph}}
        return Network(nodes, graph, eventually_always=[done])
    """
    run = commands.roamcheck(
        "check", str(write(tmp_path, model)), "--nodes", "2-3", "--moves", "0", cwd=tmp_path
    )
    assert (run.returncode, text in run.stdout + run.stderr) == (code, True), run.stdout


@pytest.mark.parametrize(
    ("other", "expected"), [("1", Reliance.DRAWS), ("self.choose([0, 1])", None)]
)
def test_draws_are_fair_among_renumbered_counters(tmp_path, other, expected):
    body = f"self.level += 1; self.done = {COIN} == {other}"
    options = "may=[Inject('radio', 0)], concurrent_moves=1, eventually_always=[done]"
    path = radio(tmp_path, body, options)
    text = path.read_text().replace("False, 0,", "False, counter(0),")
    path.write_text(text.replace("import LATER,", "import Inject, counter,"))
    assert judged(path, max_states=500) is expected


def test_the_cycle_of_a_program_says_that_its_draws_are_not_fair(tmp_path):
    model = f"""
    import asyncio, random
    from roamcheck import Network, Program

    class Radio(Program):
        done = False
        async def main(self):
            while not self.done:
                await asyncio.sleep(1)
                self.done = {COIN} == 1

    def done(radio): return radio.done

    def model(): return Network(dict(radio=Radio()), eventually_always=[done])
    """
    run = commands.roamcheck("check", write(tmp_path, model), cwd=tmp_path)
    assert run.returncode == 1
    assert "a random draw in radio may be unlucky forever" in " ".join(run.stdout.split())


def test_a_sweep_says_which_passes_rest_on_luck(tmp_path):
    path = radio(tmp_path, f"self.done = {COIN} == 1")
    path.write_text(path.read_text().replace("def model()", "def model(n=1)"))
    options = "--set", "n=1..2", "--master", "none", "--out", "grid.d"
    run = commands.roamcheck("sweep", path, *options, cwd=tmp_path)
    assert (run.returncode, "with probability 1: done" in run.stdout) == (0, True)
