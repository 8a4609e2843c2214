"""Measurements draw random values with their real distributions, and their traces replay."""

import inspect
import json
import math
import random
import uuid
from bisect import bisect_right

import pytest

from roamcheck import LATER, Network, Node, Timing, UsageError, probability, replay, simulate
from roamcheck.app import simulated_graph
from support.commands import roamcheck


def assert_rate(seen, runs, chance):
    assert abs(seen - runs * chance) <= 4 * math.sqrt(runs * chance * (1 - chance))


class Sink(Node):
    def __init__(self):
        self.got = []

    def receive(self, sender, message):
        self.got.append(message)


# ---- Every method of Random ----------------------------------------------------------------------


def shuffled(rng):
    items = [*range(6)]
    rng.shuffle(items)
    return items[:2]


def restored(rng):
    """Return a draw, if restoring the state repeats it."""
    state = rng.getstate()
    first = rng.random()
    rng.setstate(state)
    is_repeated = rng.random() == first
    rng.seed()
    return first if is_repeated else -1.0


CALLS = {
    "betavariate": lambda rng: rng.betavariate(2, 5),
    "binomialvariate": lambda rng: rng.binomialvariate(20, 0.2),
    "choice": lambda rng: rng.choice("aaab"),
    "choices": lambda rng: rng.choices("abc", weights=(1, 8, 1), k=2),
    "expovariate": lambda rng: rng.expovariate(3),
    "gammavariate": lambda rng: rng.gammavariate(2, 3),
    "gauss": lambda rng: rng.gauss(1, 2),
    "getrandbits": lambda rng: rng.getrandbits(7),
    "getstate": restored,
    "lognormvariate": lambda rng: rng.lognormvariate(0, 1),
    "normalvariate": lambda rng: rng.normalvariate(1, 2),
    "paretovariate": lambda rng: rng.paretovariate(2),
    "randbytes": lambda rng: rng.randbytes(2),
    "randint": lambda rng: rng.randint(1, 100),
    "random": lambda rng: rng.random(),
    "randrange": lambda rng: rng.randrange(0, 5000, 7),
    "sample": lambda rng: rng.sample("abc", 2, counts=(1, 1, 6)),
    "seed": lambda rng: rng.seed() or rng.random(),
    "setstate": restored,
    "shuffle": shuffled,
    "triangular": lambda rng: rng.triangular(0, 10, 1),
    "uniform": lambda rng: rng.uniform(-1, 3),
    "vonmisesvariate": lambda rng: rng.vonmisesvariate(1, 2),
    "weibullvariate": lambda rng: rng.weibullvariate(1, 2),
}
METHODS = [name for name, _ in inspect.getmembers(random.Random, callable) if name[0] != "_"]
RUNS = 150
SAMPLE = 2_000  # real values of each method


class Drawer(Node):
    def __init__(self, source):
        self.source = source
        self.values = {}

    def start(self):
        rng = random if self.source == "module" else random.Random()
        self.values = {name: CALLS[name](rng) for name in METHODS}


class Reseeding(random.Random):
    """A real generator that is repeatable even after `seed()`."""

    def seed(self, value=None):
        super().seed(self.getrandbits(64) if value is None else value)


def at_most(name, limit, eighths):
    def goal(drawer):
        # Two eighths may share a limit, and equal properties would be refused.
        return eighths > 0 and drawer.values[name] <= limit

    goal.__name__ = f"{name}_{eighths}"
    return goal


@pytest.mark.parametrize("source", ["module", "instance"])
def test_every_method_of_random_has_its_real_distribution(source):
    rng = Reseeding(1)
    chances = {}
    for name in METHODS:
        sample = sorted(CALLS[name](rng) for _ in range(SAMPLE))
        for eighths in 1, 4, 7:
            limit = sample[SAMPLE * eighths // 8]
            chances[at_most(name, limit, eighths)] = bisect_right(sample, limit) / SAMPLE
    result = simulate(Network({"drawer": Drawer(source)}, sometimes=[*chances]), runs=RUNS)
    for goal, chance in chances.items():
        assert_rate(result[goal].runs, RUNS, chance)


# ---- Printed rates -------------------------------------------------------------------------------


class Relay(Node):
    def __init__(self, successor, chance, has_news=False):
        self.successor, self.chance, self.has_news = successor, chance, has_news

    def start(self):
        if self.has_news:
            self.receive(None, "news")

    def receive(self, sender, message):
        self.has_news = True
        if self.successor and random.random() < self.chance:
            self.send(self.successor, message)


def arrives(last):
    return last.has_news


def gossip(chance, relays, **options):
    names = [*(f"n{k}" for k in range(relays)), "last", None]
    nodes = {names[k]: Relay(names[k + 1], chance, k == 0) for k in range(relays + 1)}
    return Network(nodes, when_quiescent=[arrives], **options)


@pytest.mark.parametrize(
    ("chance", "relays", "runs"), [(0.99, 1, 600), (0.99, 3, 200), (0.55, 3, 200)]
)
def test_gossip_fails_as_often_as_arithmetic_says(chance, relays, runs):
    result = simulate(gossip(chance, relays), runs=runs)
    assert result["arrives"].runs > 0
    assert_rate(result["arrives"].runs, runs, 1 - chance**relays)
    assert not result.warnings


def test_draws_are_independent_of_losses():
    result = simulate(gossip(0.8, 2, losses=2), runs=300, timing=Timing(loss=0.25))
    assert_rate(result["arrives"].runs, 300, 1 - (0.8 * 0.75) ** 2)


class Named(Node):
    def __init__(self):
        self.ticket = uuid.uuid4()
        self.is_unlucky = random.random() < 0.2


def test_identifiers_and_draws_of_a_constructor_differ_between_runs():
    def ordered(a, b):
        return a.ticket < b.ticket

    def lucky(a):
        return not a.is_unlucky

    result = simulate(Network({"a": Named(), "b": Named()}, always=[ordered, lucky]), runs=200)
    assert_rate(result["ordered"].runs, 200, 0.5)
    assert_rate(result["lucky"].runs, 200, 0.2)


class Racer(Node):
    def __init__(self, length):
        self.length = length
        self.first = None

    def start(self):
        lengths = {"real": random.expovariate(2), "whole": random.randrange(1000) / 1000}
        self.set_timer("drawn", lengths[self.length])
        self.set_timer("fixed", 0.25)

    def timeout(self, name):
        self.first = self.first or name


def fixed_is_first(racer):
    return racer.first != "drawn"


@pytest.mark.parametrize("latency", [None, 1])
@pytest.mark.parametrize(("length", "chance"), [("real", 1 - math.exp(-0.5)), ("whole", 0.25)])
def test_a_timer_waits_for_its_drawn_length_even_within_a_tick(length, chance, latency):
    network = Network({"racer": Racer(length)}, always=[fixed_is_first], latency=latency)
    assert_rate(simulate(network, runs=200)["fixed_is_first"].runs, 200, chance)


class ListingRacer(Node):
    def __init__(self):
        self.first = None

    def timers(self):
        return {} if self.first else {"drawn": random.expovariate(2), "fixed": 0.25}

    def timeout(self, name):
        self.first = name


@pytest.mark.parametrize("latency", [None, 1])
def test_a_length_that_timers_lists_is_drawn_anew_in_each_run(latency):
    network = Network({"racer": ListingRacer()}, always=[fixed_is_first], latency=latency)
    assert_rate(simulate(network, runs=100)["fixed_is_first"].runs, 100, 1 - math.exp(-0.5))


# ---- Runs share a model --------------------------------------------------------------------------


class Busy(Node):
    """Draws in each kind of handler. With `ignore`, its states are restored by repeating calls."""

    ignore = ("scratch",)

    def __init__(self, peer, raises):
        self.peer, self.raises = peer, raises
        self.scratch = 0
        self.seen = [random.randrange(2)]

    def start(self):
        assert random.random() >= self.raises
        self.set_timer("ping", random.choice((1, 2)))

    def timeout(self, name):
        self.seen.append(random.randrange(2))
        self.send(self.peer, self.choose((0, 1)))

    def receive(self, sender, message):
        if len(self.seen) == 1 and random.random() < 0.3:
            return LATER
        self.seen.append(message + random.randrange(2))
        return None


def is_small(a):
    return sum(a.seen) < 3


def busy(raises=0.0, **options):
    return Network({"a": Busy("b", raises), "b": Busy("a", raises)}, always=[is_small], **options)


@pytest.mark.parametrize("options", [{}, {"latency": 0.5}, {"crashes": 1}, {"raises": 0.2}])
def test_runs_on_one_model_equal_runs_on_a_model_each(options, monkeypatch):
    shared = simulate(busy(**options), runs=12, keep_runs=True)
    monkeypatch.setattr(simulated_graph, "MAX_NODE_STATES", -1)
    rebuilt = simulate(busy(**options), runs=12, keep_runs=True)
    assert shared.executions == rebuilt.executions
    assert shared.to_json() == rebuilt.to_json()
    assert 0 < shared["is_small"].runs < 12


@pytest.mark.parametrize("options", [{}, {"latency": 0.5}, {"raises": 0.2}])
def test_simulated_traces_replay(options, tmp_path):
    result = simulate(busy(**options), runs=8, keep_runs=True)
    assert result.traces
    runs = [] if "raises" in options else [*result.all_traces()][:2]
    for number, trace in enumerate([*result.traces.values(), *runs]):
        trace.save(path := tmp_path / f"{number}.jsonl")
        again = replay(path, busy(**options))
        assert (again.property, again.length) == (trace.property, trace.length)


# ---- Other measurements --------------------------------------------------------------------------


@pytest.mark.parametrize("node", [Relay("sink", 0.5, has_news=True), Named()])
def test_probability_refuses_a_draw(node):
    with pytest.raises(UsageError, match="draws random values"):
        probability(Network({"node": node, "sink": Sink()}), loss=0.1)


def test_probability_takes_a_model_that_could_draw_but_does_not():
    class Plain(Sink):
        def start(self):
            self.send("last", random.Random(1).random())

    network = Network({"first": Plain(), "last": Relay(None, 1)}, when_quiescent=[arrives])
    assert probability(network, loss=0.1)["arrives"].max == pytest.approx(0.1)


MODEL = """
import random
from roamcheck import Network, Node

class Sender(Node):
    def start(self):
        self.send("sink", random.random())

class Sink(Node):
    def __init__(self):
        self.got = 1
    def receive(self, sender, message):
        self.got = message

def usual(sink):
    return not 0.1 < sink.got < 0.4

def model():
    return Network({"sender": Sender(), "sink": Sink()}, always=[usual])
"""


def test_run_draws_real_values_and_its_logs_validate(tmp_path):
    (model := tmp_path / "model.py").write_text(MODEL)
    logs = tmp_path / "logs"
    result = roamcheck("run", model, "--tasks", "--seeds=20", "--logs", logs)
    assert result.returncode == 1, result.stderr
    first = [(each / "sink.ndjson").read_text().splitlines() for each in logs.glob("0*")]
    assert len({line for lines in first for line in lines if '"take"' in line}) == 20
    assert "a run of the model" in roamcheck("validate", logs / "0003", "--of", model).stdout
    manifest = logs / "0003" / "network.json"
    manifest.write_text(json.dumps(json.loads(manifest.read_text()) | {"draw_seed": "7"}))
    assert roamcheck("validate", logs / "0003", "--of", model).returncode == 2


def test_logs_with_draws_and_clock_readings_validate(tmp_path):
    timed = MODEL.replace("import random", "import random, time").replace(
        "[usual]", "[], latency=1"
    )
    timed = timed.replace("self.got = message", "self.got = message + time.monotonic()")
    (model := tmp_path / "model.py").write_text(timed)
    result = roamcheck("run", model, "--tasks", "--seeds=1")
    assert result.returncode == 0, result.stdout + result.stderr
