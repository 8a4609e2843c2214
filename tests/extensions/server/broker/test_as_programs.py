"""The broker and its client deliver an event exactly once, in every order of their inputs."""

from pathlib import Path

import pytest

from roamcheck import Network, Program, check, load
from roamcheck.server.broker.peers import Peers
from roamcheck.server.broker.service import BrokerService

MODEL = Path(__file__).parents[4] / "examples" / "brokers" / "checked.py"


@pytest.mark.slow
@pytest.mark.parametrize("params", [{"disconnects": 1}, {"restarts": 1}, {"brokers": 2}], ids=str)
def test_an_event_arrives_exactly_once(params):
    check(load(MODEL, params=params)).assert_holds("at_most_once").assert_holds("complete")


def test_a_simulated_broker_needs_no_secret():
    assert check(load(MODEL)).ok


class Starter(Program):
    async def main(self):
        self.service = BrokerService("b1", Peers({"b1": ("b1", 7000)}, {}), None, print)


def test_a_broker_draws_its_identifiers_without_a_stub():
    assert check(Network({"b1": Starter()})).ok


@pytest.mark.slow
@pytest.mark.parametrize("hasty", [False, True])
def test_only_an_acknowledgement_before_the_commit_loses_an_event(hasty):
    result = check(load(MODEL, params={"away": True, "hasty": hasty}), deviations=1, first=True)
    assert (result.ok, result["complete"].failed) == (not hasty, hasty)
