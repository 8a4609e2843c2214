"""`clock_limit`, `dormant_timers` and `horizon`: what they cut off, and what a verdict says."""

import asyncio
import time

import pytest

from roamcheck import ModelError, Network, Program, check
from support.sampling import search
from support.tables import sample


async def nap(seconds):
    await asyncio.sleep(seconds)


class Counter(Program):
    overlaps = 0
    exits_with_main = False
    rounds = 0
    done = False

    def __init__(self, wait=0, **settings):
        vars(self).update(settings)
        self.wait = wait

    async def main(self):
        self.task = asyncio.create_task(self.count())
        await nap(self.wait)
        self.done = True

    async def count(self):
        while True:
            self.date = time.strftime("%H:%M:%S")
            await nap(1)
            self.rounds += 1


class Sleeper(Counter):
    async def main(self):
        await nap(self.wait)
        self.done = True


class Early(Counter):
    def __init__(self):
        asyncio.get_running_loop().call_later(1, setattr, self, "rounds", 1)
        super().__init__(dormant_timers=["Early.__init__"])

    main = Sleeper.main


def few(a):
    return a.rounds <= 3


def done(a):
    return a.done


def in_order(a):
    return a.rounds or not a.done


def checked(program, **keywords):
    return check(Network({"a": program}, **keywords), max_states=200)


@pytest.mark.parametrize(
    ("settings", "latency", "states"),
    sample(
        [
            ({"clock_limit": 3}, None, 4),
            ({"clock_limit": 3.7, "tick": 0.5}, None, 8),
            ({"clock_limit": 3, "tick": 1}, 1, 7),
            ({"dormant_timers": ("Counter.count",)}, None, 1),
            ({"horizon": 0.5}, None, 1),
            ({"dormant_timers": {f"{__name__}.Counter.count"}}, None, 1),
        ],
        rows=3,
    ),
)
def test_one_bound_leaves_no_doubt(settings, latency, states):
    result = checked(Counter(**settings), always=[few], eventually_always=[done], latency=latency)
    assert result.stats.states == states
    assert result.stats.bounds == f"{next(iter(settings))} of a"
    assert [result[name].cells()[0] for name in (few, done)] == ["holds (bounded)"] * 2
    assert result.passes_strict
    assert not result.warnings


def test_a_violation_within_the_limit_owes_nothing_to_it():
    result = checked(Counter(clock_limit=4), always=[few])
    assert result[few].failed
    assert not result[few].trace.notes


@pytest.mark.parametrize("latency", [None, 1])
@pytest.mark.parametrize("setting", ["clock_limit", "horizon"])
def test_a_limit_that_cuts_nothing_is_no_bound(setting, latency):
    result = checked(Sleeper(2, **{setting: 3}), eventually_always=[done], latency=latency)
    assert result[done].cells()[0] == "holds"


@pytest.mark.parametrize("options", [{}, {"deviations": 1}, {"engine": "reference"}])
@pytest.mark.parametrize(("wait", "is_cut"), [(60, True), (float("inf"), False)])
def test_a_horizon_that_silences_a_timer_is_a_bound(wait, is_cut, options):
    network = Network({"a": Sleeper(wait, horizon=30)}, always=[lambda a: not a.done])
    result = check(network, **options)
    assert result.ok
    assert ("horizon of a" in (result.stats.bounds or "")) == is_cut


class Lease(Counter):
    async def main(self):
        self.granted = time.monotonic()

    def is_held(self):
        return time.monotonic() - self.granted < 60


@pytest.mark.parametrize("setting", ["clock_limit", "horizon"])
def test_a_setting_that_hides_an_expiry_from_a_property_is_a_bound(setting):
    def held(a):
        return a.is_held()

    assert not checked(Lease(), always=[held]).ok
    assert f"{setting} of a" in checked(Lease(**{setting: 30}), always=[held])[held].bounds


@pytest.mark.parametrize("kind", ["eventually_always", "when_quiescent"])
@pytest.mark.parametrize(
    "settings", [{"clock_limit": 1}, {"dormant_timers": ("nap",)}, {"horizon": 1}]
)
def test_a_hang_names_the_bound_that_causes_it(kind, settings):
    result = checked(Sleeper(2, **settings), **{kind: [done]})[done]
    (note,) = result.to_json()["silenced_timers"]
    assert f"{next(iter(settings))} of a keeps its timer from test_bounds.py:" in note
    assert "relies on a bound" in repr(result.trace)


@pytest.mark.parametrize("latency", [None, 0.5])
@pytest.mark.parametrize(("wait", "notes"), [(0.5, 0), (2, 1)])
def test_an_order_that_real_time_forbids_says_so(wait, notes, latency):
    program = Counter(wait, dormant_timers=("count",), horizon=5)
    result = checked(program, always=[in_order], latency=latency)
    assert len(result[in_order].trace.notes) == notes


def test_with_a_latency_other_clocks_outrun_an_ended_one():
    def together(a, b):
        return a.done or not b.done

    nodes = {"a": Sleeper(2, clock_limit=1), "b": Sleeper(3)}
    (note,) = check(Network(nodes, always=[together], latency=1))[together].trace.notes
    assert "clock_limit of a" in note


def test_a_search_on_live_objects_keeps_to_the_bound():
    assert not search(
        Network({"a": Counter(clock_limit=3)}, always=[few]), seed=0, examples=3
    ).traces


def test_a_timer_from_the_constructor_can_be_dormant():
    assert checked(Early(), always=[lambda a: not a.rounds]).ok


def test_a_name_without_effect_gets_a_warning():
    (warning,) = checked(Counter(clock_limit=1, dormant_timers=("Counter.cuont",))).warnings
    assert "'Counter.cuont' in dormant_timers had no effect" in warning
    assert f"'{__name__}.Counter.count'" in warning


@pytest.mark.parametrize(
    "settings",
    [{"clock_limit": 0}, {"clock_limit": "5"}, {"dormant_timers": "f"}, {"dormant_timers": [""]}],
)
def test_bad_values_are_refused(settings):
    with pytest.raises(ModelError, match=f"Counter.{next(iter(settings))} must be"):
        checked(Counter(**settings))


@pytest.mark.parametrize("name", ["clock_limit", "dormant_timers"])
def test_a_bound_cannot_change(name):
    class Changing(Program):
        async def main(self):
            setattr(self, name, 1)

    with pytest.raises(ModelError, match=f"changes the setting self.{name}"):
        checked(Changing())
