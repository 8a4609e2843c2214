"""The brief diagnosis after `--seconds` or Ctrl-C, and its rows in the closing block."""

import asyncio
import time

import pytest

from roamcheck import Inject, Network, Node, Program, check
from roamcheck.checker.core.diagnosis import cycles, diagnostician, explain, run
from roamcheck.checker.scopes.networks.search import GraphScopeSearch
from roamcheck.checker.support import interrupts, time_limit
from roamcheck.checker.verdicts.diagnosis import Diagnosis, Factor, GrowingCycle
from support.commands import press_ctrl_c
from support.lazy_names import patch_everywhere


class Counter(Node):
    count = 0

    def receive(self, sender, message):
        self.count += 2


class Clock(Counter):
    def timers(self):
        return ["tick"]

    def timeout(self, name):
        self.count += 2


class Ticker(Program):
    count = 0

    async def main(self):
        while True:
            await asyncio.sleep(1)
            self.count += 2


def is_zero(n00):
    return n00.count == 0


def counting(**keywords):
    return Network({"n00": Clock()}, **keywords)


def counting_on(graph):
    return Network({name: Counter() for name in graph}, graph, may=[Inject("n00", "add")])


def run_out_of_time():
    interrupts.THREAD.time_limit.deadline = 0
    interrupts.check_time_limit()


def stopped(network, stop):
    return check(network, seconds=600, progress=lambda reached: reached.states > 5 and stop())


@pytest.fixture(autouse=True)
def regardless_of_load(monkeypatch):
    monkeypatch.setattr(diagnostician, "OVERTIME", 600)
    monkeypatch.setattr(cycles, "MAX_ITERATIONS", 120)
    monkeypatch.setattr(cycles, "RUNS_PER_BATCH", 2)


@pytest.mark.parametrize(
    ("stop", "code", "advice"),
    [(run_out_of_time, 3, "raise seconds="), (press_ctrl_c, 130, "wait longer")],
)
def test_the_advice_names_what_has_stopped_the_search(stop, code, advice):
    result = stopped(counting(), stop)
    assert result.exit_code == code
    text = " ".join(repr(result).split())
    assert result.stats.diagnosis.cause() in text
    assert "n00.count keeps growing" in text
    assert advice in text
    assert "max_states" not in text + result.to_json()["diagnosis"]["text"]


def test_a_program_is_diagnosed():
    diagnosis = stopped(Network({"a": Ticker()}), run_out_of_time).stats.diagnosis
    assert (diagnosis.cycle.part, diagnosis.limit) == ("attribute count of a", "seconds")


@pytest.mark.parametrize(("stop", "limit"), [(run_out_of_time, "seconds"), (press_ctrl_c, None)])
def test_a_scope_is_diagnosed_even_between_two_searches(monkeypatch, stop, limit):
    search_group = GraphScopeSearch.search_group
    monkeypatch.setattr(GraphScopeSearch, "search_group", lambda *a: search_group(*a) or stop())
    result = check(counting_on, nodes=2, seconds=600)
    diagnosis = result.stats.diagnosis
    assert (diagnosis.cycle.path, diagnosis.limit) == ("n00.count", limit)
    assert repr(result).count("growing") == 1


@pytest.mark.parametrize("stop", [run_out_of_time, press_ctrl_c])
def test_ctrl_c_in_overtime_keeps_the_result_and_the_first_cycle(monkeypatch, stop):
    confirm = cycles.CycleSearch.confirm

    def interrupted(search, candidate, rounds):
        if rounds > cycles.MIN_ITERATIONS:
            press_ctrl_c()
        return confirm(search, candidate, rounds)

    monkeypatch.setattr(cycles.CycleSearch, "confirm", interrupted)
    result = stopped(counting(always=[is_zero]), stop)
    assert result.stats.interrupted
    assert result["is_zero"].failed
    assert result.stats.diagnosis.cycle.rounds == cycles.MIN_ITERATIONS


def hanging(*_, keep):
    time.sleep(600)


def swallowing(*_, keep):
    try:
        time.sleep(600)
    except BaseException:
        return Diagnosis(states=1)


@pytest.mark.parametrize("diagnose", [hanging, swallowing])
def test_a_diagnosis_that_hangs_is_dropped(monkeypatch, diagnose):
    monkeypatch.setattr(diagnostician, "OVERTIME", 0.01)
    monkeypatch.setattr(time_limit, "OVERTIME_TO_POLL", 0)
    patch_everywhere(monkeypatch, f"{explain.__name__}.diagnose", diagnose)
    result = stopped(counting(always=[is_zero]), run_out_of_time)
    assert (result.exit_code, result.stats.diagnosis) == (1, None)


def test_what_the_note_has_found_is_not_sought_again(monkeypatch):
    monkeypatch.setattr(run, "SECONDS_BEFORE_NOTE", -1)
    monkeypatch.setattr(run, "NOTE_SHARE", 1e12)
    monkeypatch.delattr(diagnostician, "run_in_overtime")
    diagnosis = stopped(counting(), run_out_of_time).stats.diagnosis
    assert (diagnosis.kind, diagnosis.limit) == ("growing", "seconds")


@pytest.mark.parametrize("is_endless", [False, True])
def test_a_cause_claims_only_what_is_known(is_endless):
    cycle = GrowingCycle("channel a→b", "2", ("a sends",), 128, is_endless, "Add:", ("x = 1",))
    diagnosis = Diagnosis(cycle)
    assert ("infinite" in diagnosis.cause()) == is_endless
    assert ("at least 128 rounds" in diagnosis.cause()) != is_endless
    rows = [(fact.text.strip(), fact.is_detail) for fact in diagnosis.facts()]
    assert rows == [("a sends", True), ("Add:", False), ("x = 1", False)]
    assert [*cycle.to_json()] == [
        "part",
        "adds",
        "steps",
        "rounds",
        "is_endless",
        "advice",
        "fixes",
    ]


def test_the_rows_of_a_large_model_omit_nothing():
    factor = Factor("losses", 10, 90, total_without=10)
    diagnosis = Diagnosis(states=90, factors=(factor,), advice=("Sample it.",))
    *shown, last = (fact.text for fact in diagnosis.facts() if not fact.is_detail)
    assert shown == [factor.line(), "Sample it."]
    assert "--max-states" in last
