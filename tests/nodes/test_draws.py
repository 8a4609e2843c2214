"""Nodes and programs draw random values, and a rare branch is never left out of a pass."""

import pytest

import roamcheck
from roamcheck.checker.verdicts.exit_code import ExitCode
from tests.support import commands

pytestmark = pytest.mark.usefixtures("few_real_runs")

HEAD = """
import asyncio, bisect, math, os, random, secrets, time, uuid
from random import choice, randint, random as fraction
from roamcheck import Inject, Network, Node, Program

TABLE = [*range(100, 140)]
MODULE_GENERATOR = random.Random()

def is_rare(r):
    return 0.31 < r < 0.33

def percent():
    return random.randrange(100)

class Base:
    bad = False
    low = 0.6

    def is_low(self, r):
        return self.low < r < 0.7

def fine(a):
    return not a.bad
"""
KINDS = {
    "node": """
class A(Base, Node):
    def receive(self, sender, message):
{}

def model():
    return Network({{"a": A()}}, moves=[Inject("a", "go")], always=[fine])
""",
    "program": """
class A(Base, Program):
    async def main(self):
        await asyncio.sleep(1)
{}

def model():
    return Network({{"a": A()}}, always=[fine])
""",
}


def written(folder, body, kind="node"):
    lines = "\n".join(" " * 8 + line for line in body.split("\n"))
    (path := folder / "m.py").write_text(HEAD + KINDS[kind].format(lines), encoding="utf-8")
    return path


FOUND = [
    "self.bad = 0.1 < random.random() < 0.2",
    "r = fraction()\nself.bad = r > 0.1 and r < 0.1001",
    "r = random.uniform(10, 20)\nself.bad = 11 <= r < 12",
    "r = random.random() * 100\nself.bad = int(r) == 37",
    "r = random.random()\nself.bad = self.low < r < self.low + 0.1",
    "self.bad = is_rare(random.random())",
    "self.bad = percent() in (7, 8)",
    "self.r = randint(1, 1000)\nself.bad = self.r == 777",
    "self.bad = random.randrange(1000) % 7 == 1",
    "match randint(0, 15):\n    case 11:\n        self.bad = True",
    "self.bad = 1 < random.gauss(0, 1) < 1.2",
    "self.bad = choice(TABLE) == 107",
    "self.bad = random.choices('abc', [98, 1, 1])[0] == 'b'",
    "self.bad = 100_000 < random.randrange(1_000_000) < 200_000",
    "self.bad = random.getrandbits(64) % 5 == 2",
    "self.bad = 10 < random.getrandbits(8) < 30",
    "self.bad = secrets.randbelow(100) == 17",
    "self.bad = 0.1 < MODULE_GENERATOR.random() < 0.2",
    "self.bad = 0.1 < math.sqrt(random.random()) < 0.2",
    "self.bad = str(randint(0, 99)) == '17'",
    "a, b = random.random(), 1\nself.bad = 0.1 < a < 0.2",
    "self.bad = 'abc'[bisect.bisect([0.7, 0.8], random.random())] == 'b'",
    "self.bad = self.is_low(random.random())",
    "self.bad = 0.1 < random.Random(os.urandom(8)).random() < 0.2",
    "items = [1, 2, 3]\nrandom.shuffle(items)\nself.bad = items == [2, 3, 1]",
    "self.bad = choice([*range(500)]) == 107",
    "self.bad = random.getrandbits(16) == 4711",
    "self.bad = random.getrandbits(16) == random.getrandbits(16)",
]
NOT_PASSED = [
    "self.bad = TABLE[random.randrange(40)] == 107",
    "self.bad = random.randrange(1000) % 97 == 11",
    "self.bad = {17: True}.get(random.randrange(100), False)",
    "self.bad = not random.randrange(1, 100) & 31",
    "match percent():\n    case 11:\n        self.bad = True",
    "r = random.random()\nfor weight in 0.7, 0.1, 0.2:\n    r -= weight\n    if r < 0:\n"
    "        self.bad = weight == 0.1\n        break",
]
PASSED = [
    "self.bad = random.random() > 1",
    "self.delay = 2 * (1 + random.uniform(-0.1, 0.1))",
    "self.delay = min(30, 2 * random.expovariate(1))",
    "self.delay = round(random.uniform(1, 2), 2)",
    "self.is_sampled = random.random() < 0.1",
    "self.peer = choice(['b', 'c'])",
    "self.peers = random.sample(['b', 'c', 'd'], 2)",
    "self.bad = uuid.uuid4() == uuid.uuid4()",
    "self.key = str(uuid.uuid4())\nself.bad = self.key == uuid.uuid4().hex[:8]",
    "self.bad = secrets.token_hex(8) == secrets.token_hex(8)",
    "self.key = random.getrandbits(32)\nself.bad = self.key == random.getrandbits(32)",
    "key = random.getrandbits(32)\nself.sent = {key: 1}\nself.bad = not self.sent[key]",
    "self.bad = random.randrange(2**32) == 0",
    "self.port = randint(1024, 65535)",
    "self.n = random.getrandbits(16)\nself.bad = (self.n + 1) % 65536 == self.n",
    "n = randint(0, 65535)\nsent = {n: (n + 1) & 0xFFFF}\nself.bad = [*sent][0] != n",
    "a, b = (bytes(random.getrandbits(8) for _ in range(8)) for _ in 'ab')\nself.bad = a == b",
    "self.bad = 1 / random.expovariate(1) < 0",
    "self.bad = 1 / random.gauss(0, 1) == 0",
    "self.bad = random.Random(7).random() != random.Random(7).random()",
    "print(f'{random.random():.2f}')",
]


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize(
    ("body", "codes"),
    [
        *((body, {ExitCode.VIOLATED}) for body in FOUND),
        *((body, {ExitCode.VIOLATED, ExitCode.UNDECIDED}) for body in NOT_PASSED),
        *((body, {ExitCode.HOLDS}) for body in PASSED),
    ],
)
def test_the_verdict_on_a_draw(tmp_path, monkeypatch, kind, body, codes):
    if ExitCode.VIOLATED in codes:
        monkeypatch.undo()  # a rare branch may need all the real runs
        monkeypatch.setattr("roamcheck.checker.hunts.networks.real_runs.PROGRAM_RUNS", 300)
    result = roamcheck.check(written(tmp_path, body, kind), first=True)
    assert result.exit_code in codes, result.warnings


def test_real_runs_settle_a_decision_with_many_outcomes(tmp_path):
    result = roamcheck.check(written(tmp_path, "self.bad = (randint(0, 255) + 1) % 256 > 255"))
    assert result.exit_code is ExitCode.HOLDS
    assert result.stats.real_runs is not None


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("end", [0, 1])
@pytest.mark.parametrize(
    ("draw", "ends"),
    [
        ("randint(3, 9_000)", (3, 9_000)),
        ("randint(1024, 65_535)", (1024, 65_535)),
        ("random.getrandbits(8)", (0, 255)),
        ("random.getrandbits(16)", (0, 65_535)),
        ("int.from_bytes(os.urandom(2))", (0, 65_535)),
    ],
)
def test_the_search_tries_each_end_of_a_wide_range(tmp_path, kind, draw, ends, end):
    # The list hides the comparison from `decisions.py`, which would find the constant by itself.
    result = roamcheck.check(written(tmp_path, f"self.bad = [{draw}] == [{ends[end]}]", kind))
    assert result.exit_code is ExitCode.VIOLATED
    assert "draw seed" not in result["fine"].trace.dumps()  # it was no lucky real run


@pytest.mark.parametrize("seed", ["time.time()", "time.time_ns()", "str(time.time())"])
def test_a_handler_that_seeds_from_the_clock_may_draw_anything(tmp_path, seed):
    path = written(tmp_path, f"self.bad = 0.1 < random.Random({seed}).random() < 0.2")
    path.write_text(path.read_text().replace("always=", "latency=1, always="))
    assert roamcheck.check(path).exit_code is ExitCode.VIOLATED


@pytest.mark.parametrize(
    ("seed", "is_fixed"),
    [
        *((seed, True) for seed in ("0", "42", "20240101", "'phone-1'")),
        *((seed, False) for seed in ("", "time.time()", "time.time_ns()", "int(time.time())")),
        *((seed, False) for seed in ("os.urandom(16)", "uuid.uuid4().int", "str(uuid.uuid4())")),
    ],
)
def test_a_generator_from_outside_the_handlers_gives_one_sequence_only_if_its_seed_is_fixed(
    tmp_path, seed, is_fixed
):
    path = written(tmp_path, "self.bad = self.generator.randint(1, 1000) == 777")
    source = path.read_text().replace("A()", f"A(random.Random({seed}))")
    constructor = "    def __init__(self, generator):\n        self.generator = generator\n\n"
    path.write_text(source.replace("    def receive", constructor + "    def receive"))
    assert roamcheck.check(path).exit_code is (ExitCode.HOLDS if is_fixed else ExitCode.VIOLATED)


PAYMENT = """
import random, uuid
from roamcheck import Network, Node

class Client(Node):
    def start(self):
        self.key = uuid.uuid4()
        self.bank = random.choice(["east", "west"])
        self.pay()

    def pay(self):
        self.send(self.bank, self.key)
        self.set_timer(self.bank, 3 + random.uniform(0, 1))

    def timeout(self, name):
        RETRY
        self.pay()

    def receive(self, sender, key):
        if key == self.key:
            self.cancel_timer(self.bank)

class Bank(Node):
    def __init__(self):
        self.charged = set()

    def receive(self, sender, key):
        self.charged.add(key)
        self.send(sender, key)

def charged_once(east, west):
    return len(east.charged) + len(west.charged) <= 1

def model():
    nodes = {"client": Client(), "east": Bank(), "west": Bank()}
    return Network(nodes, losses=1, early_timeouts=0, always=[charged_once], OPTIONS)
"""


@pytest.mark.parametrize("options", ["", "latency=1"])
@pytest.mark.parametrize("command", [["check"], ["hunt", "--seeds=60", "--workers=1"]])
def test_a_retry_with_a_new_key_is_found_and_replayed(tmp_path, command, options):
    def run(retry):
        (tmp_path / "m.py").write_text(PAYMENT.replace("RETRY", retry).replace("OPTIONS", options))
        return commands.roamcheck(command[0], "m.py", *command[1:], cwd=tmp_path)

    done = run("pass")
    assert done.returncode == 0, done.stdout + done.stderr
    done = run("self.key = uuid.uuid4()")
    assert done.returncode == 1, done.stdout + done.stderr
    [trace] = tmp_path.glob("roamcheck-traces/*.jsonl")
    replayed = commands.roamcheck("replay", trace, "--model", "m.py", cwd=tmp_path)
    assert "charged_once" in replayed.stdout, replayed.stderr
    assert replayed.returncode == 0


def test_a_real_run_with_draws_is_a_run_of_the_model(tmp_path):
    (tmp_path / "m.py").write_text(PAYMENT.replace("RETRY", "pass").replace("OPTIONS", ""))
    done = commands.roamcheck("run", "m.py", "--seeds=3", cwd=tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize("command", [["check"], ["hunt", "--seeds=60", "--workers=1"]])
def test_a_handler_of_a_link_may_draw(tmp_path, command):
    source = HEAD + (
        "from roamcheck import LinkDown\n"
        "class A(Base, Node):\n"
        "    def link_down(self, peer): self.bad = 0.1 < random.random() < 0.2\n"
        "def model():\n"
        "    return Network({'a': A(), 'b': Node()}, moves=[LinkDown('a', 'b')], always=[fine])\n"
    )
    (tmp_path / "m.py").write_text(source)
    done = commands.roamcheck(command[0], "m.py", *command[1:], cwd=tmp_path)
    assert done.returncode == 1, done.stdout + done.stderr
