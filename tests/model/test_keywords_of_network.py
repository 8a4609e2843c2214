"""The keywords of `Network`: their order, the hints for unknown ones, and the names in results."""

from dataclasses import dataclass, fields, replace

import pytest

from roamcheck import Change, Inject, ModelError, Network, check


@dataclass(frozen=True)
class Relay:
    peer: str | None = None
    got: int = 0

    def receive(self, sender, message):
        return replace(self, got=self.got + 1), [(self.peer, message)] if self.peer else []


NODES = {"a": Relay("b"), "b": Relay()}


def test_positional_order_is_fixed():
    expected = [
        "nodes",
        "links",
        "moves",
        "may",
        "at_most",
        "order",
        "duplicates",
        "losses",
        "return_lost",
        "synchronous",
        "early_timeouts",
        "world",
        "environment",
        "settles",
        "constraint",
        "always",
        "when_quiescent",
        "eventually_always",
        "terminates",
        "sometimes",
        "leads_to",
        "harmless",
        "describe",
        "transport",
        "crashes",
        "partitions",
        "disconnects",
        "capacity",
        "latency",
        "symmetric",
    ]
    assert [field.name for field in fields(Network)][: len(expected)] == expected


@pytest.mark.parametrize(
    ("keyword", "hint"),
    [
        ("invariants", "use always="),
        ("invariant", "use always="),
        ("liveness", "use eventually_always="),
        ("crash", "use crashes="),
        ("zzz", "choose from nodes, links"),
    ],
)
def test_unknown_keyword_names_the_right_one(keyword, hint):
    with pytest.raises(TypeError, match=f"no keyword '{keyword}'; {hint}"):
        Network(NODES, **{keyword: []})


@dataclass(frozen=True)
class Echo:
    def receive(self, sender, message):
        return self, [(sender or "b", message)]


def test_termination_is_shown_as_terminates_and_stored_as_rests():
    network = Network({"a": Echo(), "b": Echo()}, moves=[Inject("a", "x")], terminates=True)
    result = check(network, properties="terminates").assert_violated("terminates", "rests")
    assert [*result] == ["rests"]
    assert result["terminates"].trace.outcome == "terminates is violated"
    assert "rests" not in str(result)


def test_a_property_called_terminates_keeps_its_name():
    def terminates(a):
        return False

    result = check(Network(NODES, always=[terminates], terminates=True))
    assert result["terminates"].failed
    assert result["rests"].ok


def test_a_move_reads_a_node_called_environment_unless_there_is_also_such_a_state():
    def move(environment):
        assert environment == {"b"}
        return Change()

    network = Network({"environment": Relay(), "b": Relay()}, moves=[move])
    assert check(network).ok
    with pytest.raises(ModelError, match="rename the node"):
        check(replace(network, environment=0))
