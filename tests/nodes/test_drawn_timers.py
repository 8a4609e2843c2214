"""A timer whose length is drawn may fire anywhere in the draw's range, and nowhere else."""

import pytest

import roamcheck
from roamcheck.checker.core.check_system import check_system
from roamcheck.checker.verdicts.exit_code import ExitCode
from tests.support import commands

# The gateway is deaf from second 41.2 to 41.3, which 1,000 real runs may well miss.
WINDOW = """
import random
from roamcheck import Network, Node

class Sensor(Node):
    due = ["report"]

    {sensor}

    def timeout(self, name):
        self.due = []
        self.send("gateway", name)

class Gateway(Node):
    is_deaf = False
    missed = ()

    def start(self):
        self.set_timer("leave", {leaves})

    def timeout(self, name):
        self.is_deaf = name == "leave"
        if self.is_deaf:
            self.set_timer("back", {stays})

    def receive(self, sender, name):
        self.missed += (name,) * self.is_deaf

def heard(gateway):
    return len(gateway.missed) <= {spare}

def model():
    return Network({{"sensor": Sensor(), "gateway": Gateway()}}, latency=0.01, always=[heard])
"""


def window(folder, sensor, leaves=41.2, stays=0.1, spare=0):
    text = WINDOW.format(sensor=sensor, leaves=leaves, stays=stays, spare=spare)
    (path := folder / "m.py").write_text(text, encoding="utf-8")
    return path


def setting(length):
    return f"def start(self): self.set_timer('report', {length})"


def listing(length):
    return f"def timers(self): return {{name: {length} for name in self.due}}"


def search(path):
    """Check a model without the real runs, which might find what the search has missed."""
    return check_system(roamcheck.load(path))


@pytest.mark.parametrize("way", [setting, listing])
@pytest.mark.parametrize(
    "length",
    [
        "random.uniform(0, 100)",
        "30 + 70 * random.random()",
        "random.randint(0, 100_000) / 1000",
        "41 + random.randint(150, 900) / 1000",
        "random.expovariate(1 / 20)",
        "100 * random.random() ** 2",
        "min(60, random.uniform(0, 100))",
        "abs(random.uniform(-100, 90))",
    ],
)
def test_a_short_window_is_found(tmp_path, way, length):
    assert search(window(tmp_path, way(length)))["heard"].failed


@pytest.mark.parametrize(
    "length",
    [
        "random.uniform(0, 41)",
        "random.randint(0, 100)",
        "int(random.uniform(0, 100))",
        "round(random.uniform(0, 100) * 2) / 2",
        "10 if random.random() < 0.5 else 90",
        "r + 1 if 41 < (r := random.uniform(0, 100)) < 42 else r",
        "r if (r := random.uniform(0, 100)) < 41 else r + 0.5",
        "random.choice([1, 100])",
    ],
)
def test_a_length_that_no_draw_gives_is_not_tried(tmp_path, length):
    result = search(window(tmp_path, setting(length)))
    assert result["heard"].ok


@pytest.mark.parametrize(("high", "fails"), [(100, True), (41, False)])
def test_a_constructor_s_timer_gets_its_range(tmp_path, high, fails):
    constructor = setting(f"random.uniform(0, {high})").replace("start", "__init__")
    assert search(window(tmp_path, constructor))["heard"].failed is fails


def test_each_side_of_a_jump_gets_its_range(tmp_path):
    length = "r if (r := random.uniform(0, 100)) < 20 else r + 10"
    assert search(window(tmp_path, setting(length)))["heard"].failed


def test_two_draws_give_two_ranges_but_one_draw_keeps_its_timers_apart(tmp_path):
    def result(second):
        start = f"{setting('r := random.uniform(0, 100)')}; self.set_timer('again', {second})"
        return search(window(tmp_path, start, spare=1))

    assert result("random.uniform(0, 100)")["heard"].failed
    assert result("r + 1").exit_code is ExitCode.HOLDS


def test_a_draw_that_is_also_stored_gives_no_range(tmp_path):
    path = window(tmp_path, f"{setting('r := random.uniform(0, 100)')}; self.length = r")
    assert search(path)["heard"].ok


@pytest.mark.parametrize("length", ["random.choice([1, 2])", "random.randint(0, 100)"])
def test_timers_refuses_a_draw_that_is_no_range(tmp_path, length):
    with pytest.raises(roamcheck.ModelError, match="does not just give one timer a range"):
        search(window(tmp_path, listing(length)))


@pytest.mark.parametrize("way", [setting, listing])
def test_the_trace_replays(tmp_path, way):
    window(tmp_path, way("random.uniform(0, 100)"))
    assert commands.roamcheck("check", "m.py", "--first", cwd=tmp_path).returncode == 1
    [trace] = tmp_path.glob("roamcheck-traces/*.jsonl")
    replayed = commands.roamcheck("replay", trace, "--model", "m.py", cwd=tmp_path)
    assert replayed.returncode == 0, replayed.stderr
    assert "heard" in replayed.stdout


# Two stations send until they are acknowledged. Frames within 0.1 s of each other collide.
BACK_OFF = """
import random
from roamcheck import Network, Node

class Station(Node):
    due = ["report"]

    {station}

    def timeout(self, name):
        self.send("base", "frame")
        getattr(self, "start", tuple)()

    def receive(self, sender, acknowledgement):
        self.due = []
        self.cancel_timer("report")

class Base(Node):
    senders = ()

    def receive(self, sender, frame):
        if not self.senders:
            self.set_timer("over", 0.1)
        self.senders += (sender,)

    def timeout(self, name):
        if len(self.senders) == 1:
            {answer}
        self.senders = ()

def done(a, b):
    return not (a.due or b.due)

def model():
    nodes = dict(a=Station(), b=Station(), base=Base())
    return Network(nodes, latency=(0.1, 0.1), eventually_always=[done])
"""
ANSWER = "self.send(self.senders[0], 'ack')"


def back_off(folder, station, answer=ANSWER):
    (path := folder / "m.py").write_text(BACK_OFF.format(station=station, answer=answer), "utf-8")
    return search(path)


@pytest.mark.parametrize("way", [setting, listing])
def test_endless_bad_luck_is_only_a_doubt(tmp_path, way):
    result = back_off(tmp_path, way("random.uniform(0.5, 1)"))
    assert result.exit_code is ExitCode.UNDECIDED
    assert "unlucky" in result["done"].verdict.why


@pytest.mark.parametrize("way", [setting, listing])
def test_a_cycle_that_no_luck_ends_is_a_violation(tmp_path, way):
    assert back_off(tmp_path, way("random.uniform(0.5, 1)"), "pass")["done"].failed


def test_a_cycle_of_other_choices_is_a_violation(tmp_path):
    answer = f"self.choose([True, False]) and {ANSWER}"
    assert back_off(tmp_path, setting("random.uniform(0.5, 1)"), answer)["done"].failed


def test_a_hunt_reports_no_endless_bad_luck(tmp_path):
    source = BACK_OFF.format(station=listing("random.uniform(0.5, 1)"), answer=ANSWER)
    (tmp_path / "m.py").write_text(source, encoding="utf-8")
    done = commands.roamcheck("hunt", "m.py", "--seeds=10", "--workers=1", cwd=tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr


def test_a_simulated_timer_draws_a_real_length_each_time(tmp_path):
    sensor = "def timers(self): return {'report': random.expovariate(1)}"
    path = window(tmp_path, sensor, leaves=1, stays=1)
    path.write_text(path.read_text().replace("self.due = []", "pass"))
    result = roamcheck.simulate(path, runs=100, timing=roamcheck.Timing(most=2.1))
    # The reports are a Poisson process, so one falls into the second with chance 1 - 1/e = 0.63.
    assert 50 < result["heard"].runs < 76
