"""The names of earlier releases mean the same as the current ones."""

import pickle
from dataclasses import dataclass, field, fields, replace

import pytest

from roamcheck import Change, Inject, Network, Tell, check
from roamcheck.checker.counterexamples.traces import trace
from roamcheck.model.network import FORMER_KEYWORDS


@dataclass(frozen=True)
class Relay:
    peer: str | None = None
    got: int = 0

    def receive(self, sender, message):
        return replace(self, got=self.got + 1), [(self.peer, message)] if self.peer else []


NODES = {"a": Relay("b"), "b": Relay()}


@pytest.mark.parametrize(("old", "new"), FORMER_KEYWORDS.items())
def test_either_spelling_sets_reads_and_replaces_the_same_field(old, new):
    network = Network(NODES, **{old: 1})
    assert network == Network(NODES, **{new: 1}) == pickle.loads(pickle.dumps(network))
    for name in old, new:
        changed = replace(network, **{name: 2})
        assert getattr(changed, old) == getattr(changed, new) == 2


@pytest.mark.parametrize(("old", "new"), FORMER_KEYWORDS.items())
def test_both_spellings_in_one_call_are_an_error(old, new):
    message = f"both {new} and its former name {old}"
    with pytest.raises(TypeError, match=message):
        Network(NODES, **{old: 1, new: 1})
    with pytest.raises(TypeError, match=message):
        replace(Network(NODES), **{old: 1, new: 2})


def test_the_classes_of_a_trace_import_from_their_released_path():
    from roamcheck.checker.core.traces.trace import StateView, TraceStep

    assert StateView is trace.StateView
    assert TraceStep is trace.TraceStep


def test_change_takes_either_spelling_but_not_both():
    assert Change(ground=1) == Change(environment=1) == replace(Change(environment=2), ground=1)
    with pytest.raises(TypeError, match="both environment and"):
        Change((), (), (), 1, ground=1)


def test_positional_order_is_that_of_the_release():
    released = (
        "nodes links moves may at_most order duplicates losses loss_told at_once early world ground"
        " settles within always at_rest at_last rests sometimes leads_to harmless describe"
        " transport crashes partitions disconnects capacity latency symmetric"
    )
    expected = [FORMER_KEYWORDS.get(name, name) for name in released.split()]
    assert [field.name for field in fields(Network)][: len(expected)] == expected


@pytest.mark.parametrize(
    ("keyword", "hint"),
    [
        ("invariants", "use always="),
        ("invariant", "use always="),
        ("liveness", "use eventually_always="),
        ("atlast", "use eventually_always="),
        ("crash", "use crashes="),
        ("zzz", "choose from nodes, links"),
    ],
)
def test_unknown_keyword_names_the_right_one(keyword, hint):
    with pytest.raises(TypeError, match=f"no keyword '{keyword}'; {hint}"):
        Network(NODES, **{keyword: []})


def former_model():
    def once(ground):
        return "done" if ground else Change(tells=[("a", "y")], ground=1)

    def short(net):
        return len(net.under_way) < 2

    return Network(NODES, moves=[Tell("a", "x"), once], ground=0, always=[short], rests=True)


def current_model():
    def once(environment):
        return "done" if environment else Change(tells=[("a", "y")], environment=1)

    def short(net):
        return len(net.in_flight) < 2

    moves = [Inject("a", "x"), once]
    return Network(NODES, moves=moves, environment=0, always=[short], terminates=True)


def test_both_vocabularies_give_the_same_counts_and_trace_file(tmp_path):
    seen = []
    for model in former_model, current_model:
        result = check(model())
        result.assert_violated("short", within=2).assert_holds("rests")
        result["short"].trace.save(tmp_path / "trace.jsonl")
        seen.append((result.stats.states, (tmp_path / "trace.jsonl").read_text()))
    assert seen[0] == seen[1]
    assert '"tell"' in seen[1][1]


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


def test_a_move_still_reads_a_node_called_environment():
    def move(environment):
        assert environment == {"b"}
        return Change()

    assert check(Network({"environment": Relay(), "b": Relay()}, moves=[move], ground=0)).ok


@dataclass(frozen=True)
class MustEnd(Network):
    rests: bool = True
    at_last: tuple = field(default_factory=tuple)
    owner: str = "me"


def test_subclass_changes_a_default_by_its_former_name():
    assert MustEnd(NODES).terminates is MustEnd(NODES).rests is True
    assert check(MustEnd(NODES), accept="idle-network")["terminates"].ok


def test_subclass_takes_both_names_of_every_keyword():
    network = MustEnd(NODES, rests=False, early=2, owner="you")
    assert (network.terminates, network.early_timeouts, network.owner) == (False, 2, "you")
    assert not MustEnd(NODES, terminates=False).rests
    assert replace(network, rests=True).terminates


def test_subclass_sets_a_former_name_in_its_own_methods():
    class Mine(MustEnd):
        def __init__(self, early):
            super().__init__(NODES, early=early + 1)

        def __post_init__(self):
            super().__post_init__()
            object.__setattr__(self, "rests", False)

    assert (Mine(early=1).early_timeouts, Mine(early=1).terminates) == (2, False)
