"""`simulate` names only the faults that it draws, and warns of the others."""

import pytest

from roamcheck import Inject, Network, Node, Timing, simulate
from support.endings import closing, flat


class Meter(Node):
    def start(self):
        self.send("total", "pulse")


class Total(Node):
    def receive(self, sender, message):
        pass


@pytest.mark.parametrize(
    ("faults", "loss", "undrawn", "assumed"),
    [
        ({}, 0, [], "FIFO links, which lose messages only when they are down"),
        (
            {"losses": 1, "duplicates": 1},
            0,
            ["losses", "duplicates"],
            "FIFO links, which lose messages only when they are down",
        ),
        (
            {"losses": {("meter", "total"): 1}},
            0,
            ["losses"],
            "FIFO links, which lose messages only when they are down",
        ),
        ({"losses": 1, "duplicates": 1}, 0.5, ["duplicates"], "FIFO links; at most 1 lost message"),
    ],
)
def test_a_network(faults, loss, undrawn, assumed):
    network = Network({"meter": Meter(), "total": Total()}, **faults)
    result = simulate(network, runs=2, timing=Timing(loss=loss))
    assert [each.label for each in result.warnings] == [f"undrawn-fault:{n}" for n in undrawn]
    assert result.to_json()["warning_subjects"] == undrawn
    assert f"assumes {assumed} timing" in closing(repr(result)).text
    assert repr(result).count("[undrawn-fault]") == len(undrawn)
    assert result.ok


def test_a_scenario():
    result = simulate("late-heartbeat", runs=1)
    assert "undrawn-fault:late" in [each.label for each in result.warnings]
    assert "at most 1 late heartbeat" not in flat(repr(result))


@pytest.mark.parametrize(
    ("settings", "start"),
    [
        ({}, "the start"),
        ({"crashes": 1}, "the start or the last fault"),
        ({"moves": [Inject("total", "pulse")]}, "the last move"),
    ],
)
def test_the_time_limit_counts_from_what_the_model_has(settings, start):
    network = Network({"meter": Meter(), "total": Total()}, **settings)
    footer = simulate(network, runs=1).footer()
    assert any(line.endswith(f"s after {start}") for line in footer)
