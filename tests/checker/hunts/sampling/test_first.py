"""`hunt --first` ends with the run that decides the exit code."""

import json

import pytest

from roamcheck import Inject, Network, Node, Program
from roamcheck.checker.executions.shrinking import _Shrinker
from roamcheck.checker.support import winding_up
from support.commands import press_ctrl_c
from support.commands import roamcheck as command
from support.sampling import search


class Log(Node):
    def __init__(self):
        self.got = []

    def receive(self, sender, number):
        self.got.append(number)


def started(log):
    return bool(log.got)


def unsorted(log):
    return log.got != [0, 1, 2, 3]


def one_is_late(log):
    return log.got != [1]


def short(log):
    return len(log.got) <= 4


def logs(*always):
    moves = [Inject("log", number) for number in range(4)]
    return Network({"log": Log()}, moves=moves, always=always, sometimes=[started])


class Failing(Program):
    def __init__(self):
        self.got = []

    async def main(self):
        self.got.append(1)


@pytest.mark.parametrize("strategy", ["hypothesis", "swarm", "random"])
def test_a_violation_stops_the_search_but_a_goal_does_not(strategy):
    result = search(logs(unsorted, short), strategy=strategy, first=True)
    assert result["started"].ok
    assert result.stats.examples == result["unsorted"].discovery.example > 1


def test_a_search_of_programs_stops():
    result = search(Network({"log": Failing()}, always=[one_is_late, short]), first=True)
    assert (result.exit_code, result.stats.examples) == (1, 1)


def test_a_search_of_a_scenario_stops():
    record = json.loads(command("hunt", "broker-migration-far", "--first", "--json=-").stdout)
    failed = [prop for prop in record["properties"].values() if prop["required"] and prop["breach"]]
    assert {prop["found_in_example"] for prop in failed} == {record["examples"]}


def test_an_assertion_about_another_property_samples_on(roamcheck):
    def stopped():
        model = roamcheck(logs(one_is_late, unsorted), engine="hunt", first=True, examples=40)
        assert model.violated("one_is_late").result["unsorted"].undecided
        return model

    stopped().violated("unsorted")
    with pytest.raises(pytest.fail.Exception, match="unsorted is violated"):
        stopped().holds("unsorted")


def test_ctrl_c_ends_the_shrinking_and_keeps_the_violation(monkeypatch):
    def lacks_three(log):
        return len(log.got) < 2 or 3 not in log.got

    monkeypatch.setattr(winding_up, "MIN_SHRINKING_SECONDS", 0)
    monkeypatch.setattr(_Shrinker, "delete_chunk", lambda _: press_ctrl_c())
    result = search(logs(lacks_three), strategy="random", first=True)
    found = result["lacks_three"]
    assert result.stats.interrupted
    assert found.trace.length == found.discovery.length
