"""`every_step`: which steps it judges, what it reports, and what it leaves unchanged."""

from dataclasses import dataclass, replace

import pytest

from roamcheck import (
    Change,
    Crash,
    Inject,
    ModelError,
    Network,
    Node,
    Note,
    Restart,
    check,
    replay,
    simulate,
    validate,
)
from roamcheck.app.pages.explorer import Explorer
from roamcheck.checker.core.results.replay import Execution
from roamcheck.checker.loader import load
from roamcheck.model.compiler.predicates.step_properties import StepChecks
from support.commands import roamcheck as command
from support.logs import random_logs, save_logs
from support.sampling import search


@dataclass(frozen=True)
class Frozen:
    term: int = 0

    def receive(self, sender, term):
        return replace(self, term=term)


class Server(Node):
    def __init__(self):
        self.term = 0

    def receive(self, sender, term):
        self.term = term


class Durable(Server):
    durable = ("term",)


each_kind = pytest.mark.parametrize("kind", [Frozen, Server])


def term_grows(before, after):
    return after.term >= before.term


def term_rises(before, after):
    return after.term > before.term


def inputs(*messages, to="s"):
    return [[Inject(to, message) for message in messages]] if messages else []


def fed(node, *messages, **options):
    return Network({"s": node}, moves=inputs(*messages), **{"every_step": [term_grows]} | options)


def length(network, name="term_grows", **options):
    """Return the length of the counterexample; None if the property holds."""
    result = check(network, **options)
    assert result[name].trace is not None or result[name].ok
    return result[name].trace and result[name].trace.length


# ---- which steps ---------------------------------------------------------------------------------


@each_kind
def test_the_counterexample_ends_with_the_offending_step(kind, engine):
    result = check(fed(kind(), 1, 2, 1, 3), engine=engine)[term_grows]
    assert (result.trace.length, result.shortest) == (3, True)
    assert result.trace.violation.values == (
        ("s before", f"{kind.__name__}(term=2)"),
        ("s after", f"{kind.__name__}(term=1)"),
    )


@each_kind
def test_a_property_that_holds_adds_no_state(kind, engine):
    network = fed(kind(), 2, may=[Inject("s", 2)])
    result = check(network, engine=engine)
    plain = check(replace(network, every_step=()), engine=engine)
    assert result.ok
    assert result.stats.states == plain.stats.states
    assert result.stats.transitions == plain.stats.transitions


@each_kind
def test_steps_that_leave_the_node_as_it_is_are_not_judged(kind):
    network = fed(kind(), 1, 1, 2, every_step=[term_rises], may=[Crash("s")])
    assert length(network, "term_rises") is None


def test_setting_a_timer_is_no_change():
    class Waiter(Server):
        def receive(self, sender, term):
            self.set_timer("t", 1)

        def timeout(self, name):
            pass

    assert length(fed(Waiter(), 0, every_step=[term_rises]), "term_rises") is None


def forget(environment):
    return Change(forgets=["s"])


@each_kind
@pytest.mark.parametrize(
    ("options", "steps"),
    [
        ({"moves": [[Inject("s", 1), Crash("s"), Restart("s")]]}, 3),
        ({"crashes": 1}, 3),
        ({"may": [forget], "environment": 0}, 2),
    ],
)
def test_a_restart_is_a_step(kind, options, steps):
    assert length(replace(fed(kind(), 1), **options)) == steps
    assert length(replace(fed(Durable(), 1), **options)) is None


def test_the_first_start_is_no_step_but_a_later_one_belongs_to_the_restart():
    class Loader(Server):
        def start(self):
            self.term = -1

    assert length(fed(Loader(), crashes=1)) is None


@dataclass(frozen=True)
class Burst:
    def receive(self, sender, terms):
        return self, [("s", term) for term in terms]


@each_kind
@pytest.mark.parametrize(("terms", "expected"), [((2, 1), None), ((2, -1), 1)])
def test_several_inputs_in_one_step_count_as_one_change(kind, terms, expected):
    nodes = {"s": kind(), "b": Burst()}
    options = {"synchronous": [("b", "s")], "every_step": [typed(kind)]}
    assert length(Network(nodes, moves=inputs(terms, to="b"), **options)) == expected


def typed(kind):
    def term_grows(before: kind, after: kind):
        return after.term >= before.term

    return term_grows


@dataclass(frozen=True)
class Watcher:
    term: int = 0

    def arrived(self, sender, to, term):
        return Watcher(term)


class ObjectWatcher(Node):
    def __init__(self):
        self.term = 0

    def arrived(self, sender, to, term):
        self.term = term


@pytest.mark.parametrize("kind", [Watcher, ObjectWatcher])
def test_a_monitor_is_judged(kind, engine):
    nodes = {"s": Frozen(), "m": kind()}
    network = Network(nodes, moves=inputs(2, 1), every_step=[typed(kind)])
    violation = check(network, engine=engine)["term_grows"].trace.violation
    assert [name for name, _ in violation.values] == ["m before", "m after"]


@pytest.mark.parametrize(("terms", "expected"), [((-1, 1), None), ((2, 1), None), ((1, -1), 1)])
def test_a_note_to_oneself_belongs_to_the_same_step(terms, expected, engine):
    @dataclass(frozen=True)
    class Noter:
        term: int = 0

        def receive(self, sender, message):
            return Noter(message[0]), [Note("s", message[1])]

        def noted(self, term):
            return Noter(term)

    assert length(fed(Noter(), terms), engine=engine) == expected


class Follower(Node):
    def __init__(self):
        self.term = 0

    def receive(self, sender, term):
        self.__class__, self.term = Leader, term


class Leader(Node):
    def receive(self, sender, term):
        self.term = term


def test_a_node_is_followed_through_a_change_of_class():
    assert length(fed(Follower(), -1, every_step=[typed(Follower)])) == 1
    assert length(fed(Follower(), 2, 1, every_step=[typed(Follower)])) == 2


def test_two_classes_select_the_steps_from_one_to_the_other():
    def elected(before: Follower, after: Leader):
        return after.term == 1

    assert length(fed(Follower(), 1, 2, every_step=[elected]), "elected") is None
    assert length(fed(Follower(), 2, 1, every_step=[elected]), "elected") == 1
    assert "elected was never evaluated" in check(fed(Follower(), every_step=[elected])).warnings[0]


def test_a_union_selects_each_of_its_classes():
    nodes = {"s": Server(), "t": Frozen(), "b": Burst()}
    network = Network(nodes, moves=inputs(1, 0, to="t"), every_step=[typed(Server | Frozen)])
    assert length(network) == 2
    assert length(replace(network, every_step=[typed(Server)])) is None


def test_before_and_after_are_bound_by_name_and_others_by_position():
    def swapped(after, before):
        return after.term >= before.term

    assert check(fed(Frozen(), 1, 2, every_step=[swapped, lambda old, new: old.term < new.term])).ok


def test_before_and_after_are_different_objects():
    assert check(fed(Frozen(), 1, every_step=[lambda before, after: before is not after])).ok


@each_kind
def test_a_step_that_leaves_the_constraint_is_not_judged(kind):
    def term_grows(before, after):
        return [True, True][after.term]

    network = fed(kind(), 1, 5, every_step=[term_grows])
    assert check(replace(network, constraint=lambda s: s.term < 2))[term_grows].trace is None
    with pytest.raises(ModelError, match="IndexError"):
        check(network)


# ---- dict order ----------------------------------------------------------------------------------


class Recent(Node):
    def __init__(self):
        self.keys = {"x": 0, "y": 0}

    def receive(self, sender, key):
        self.keys[key] = self.keys.pop(key)


@pytest.mark.parametrize(
    "prop",
    [lambda before, after: list(before.keys) == list(after.keys), lambda before, after: False],
)
def test_a_step_that_only_reorders_a_dict_is_a_change(prop):
    assert length(fed(Recent(), "y", "x", every_step=[prop]), "<lambda>") == 2
    assert length(fed(Recent(), "y", "y", every_step=[prop]), "<lambda>") is None


def test_dict_orders_stay_merged_if_the_property_ignores_them():
    network = Network({"s": Recent()}, may=[Inject("s", "x"), Inject("s", "y")])
    result = check(replace(network, every_step=[lambda before, after: before.keys == after.keys]))
    assert (result.ok, result.stats.states) == (True, 1)


# ---- mistakes ------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("prop", "message"),
    [
        (lambda node: True, r"write <lambda>\(before, after\)"),
        (lambda before, after, net: True, "passes one node before and after"),
        (lambda s, net: True, "passes one node before and after"),
        (lambda *nodes: True, "cannot collect nodes"),
        (typed(Server), "term_grows: no node is a Server"),
        (lambda before, after: None, "returned None"),
        (3, "3 is not a property"),
    ],
)
def test_a_wrong_property_is_refused(prop, message):
    with pytest.raises(ModelError, match=message):
        check(fed(Frozen(), 1, every_step=[prop]))


def test_a_property_that_keeps_its_own_history_is_pointed_to_every_step():
    highest = {}

    def term_never_decreases(s):
        highest["s"] = max(s.term, highest.get("s", 0))
        return s.term == highest["s"]

    with pytest.raises(ModelError, match="use every_step"):
        check(fed(Server(), 1, 0, every_step=(), always=[term_never_decreases]))


@each_kind
def test_the_guard_covers_step_properties(kind):
    from random import random

    with pytest.raises(ModelError, match="random"):
        check(fed(kind(), 1, every_step=[lambda before, after: random() < 0.5]))


def test_a_property_that_changes_its_arguments_harms_no_other():
    def meddles(before, after):
        before.term = after.term = -5
        return True

    network = fed(Server(), 1, 2, every_step=[meddles, term_rises])
    result = check(network, accept=["property-state:meddles", "blind-property:meddles"])
    assert result.ok


def test_a_property_that_favours_a_name_is_not_symmetric():
    def spares_a(before, after):
        return before.name == "a"

    moves = [Inject(name, 1) for name in "ab"]
    nodes = {name: Server() for name in "ab"}
    with pytest.raises(ModelError, match="spares_a has one result for a = "):
        check(Network(nodes, moves=moves, symmetric=[("a", "b")], every_step=[spares_a]))


@each_kind
def test_the_audit_finds_a_step_that_the_search_missed(kind, monkeypatch):
    monkeypatch.setattr(StepChecks, "violates", lambda *_: False)
    result = check(fed(kind(), 1, 0))
    assert not result.ok
    assert result.audit.disagreement.subject == "term_grows"


# ---- commands ------------------------------------------------------------------------------------

MODEL = """
from roamcheck import Network, Node

class Server(Node):
    def __init__(self):
        self.term = 0

    def timers(self):
        return {"next": 1}

    def timeout(self, name):
        self.term = (self.term + 1) % 3

def term_grows(before: Server, after: Server):
    return after.term >= before.term

def settles(s):
    return s.term == 1

def network():
    return Network({"s": Server()}, every_step=[term_grows], eventually_always=[settles])
"""


@pytest.fixture
def model(tmp_path):
    (path := tmp_path / "terms.py").write_text(MODEL)
    return path


@pytest.mark.parametrize("selected", [(), ("term_grows",), ("settles",)])
def test_traces_replay_whichever_properties_were_selected(model, selected, tmp_path):
    result = check(model, properties=selected)
    assert len(result.traces) == (len(selected) or 2)
    for name, trace in result.traces.items():
        trace.save(path := tmp_path / f"{name}.jsonl")
        assert replay(path, model).violation == trace.violation


def test_a_property_that_is_not_selected_adds_no_state(model):
    assert check(model, properties="settles").stats.states == 3


def test_a_cycle_that_a_mark_may_have_lengthened_is_not_called_shortest(model):
    alone = check(model, properties="settles")["settles"]
    assert (alone.trace.length, alone.shortest) == (3, True)
    assert not check(model)["settles"].shortest


def test_a_resumed_search_keeps_its_marks(model, tmp_path):
    options = {"checkpoint": tmp_path / "saved", "properties": "term_grows"}
    assert not check(model, max_depth=3, **options).stats.complete
    resumed = check(model, resume=True, **options)
    assert (resumed["term_grows"].trace.length, resumed.stats.states) == (3, 4)


def test_the_explorer_shows_the_violation(model):
    result = check(model, properties="term_grows")
    steps = tuple(step.index for step in result["term_grows"].trace.steps)
    page = Explorer(result, "t").page(Execution(steps), "term_grows")
    assert "s before" in page
    assert "Marked" not in page


def test_the_itf_export_has_no_marks(model, tmp_path):
    check(model)["term_grows"].trace.save(path := tmp_path / "t.jsonl")
    run = command("replay", path, "--model", model, "--to", "itf")
    assert run.returncode == 0
    assert '"before"' not in run.stdout


def test_a_sweep_reports_the_violation(model, tmp_path):
    options = ["--out", tmp_path / "out", "--master", "none", "--property", "term_grows"]
    assert command("sweep", model, *options).returncode == 1


def test_search_and_simulation_shrink_the_counterexample(model):
    assert search(model, strategy="random", examples=3).traces["term_grows"].length == 3
    assert simulate(model, runs=2).traces["term_grows"].length == 3


@pytest.mark.parametrize(("steps", "is_violated"), [(2, False), (4, True)])
def test_logs_are_judged(model, steps, is_violated, tmp_path):
    logs, _, _ = random_logs(load(model), 0, steps)
    result = validate(save_logs(tmp_path, logs), model)
    assert ("term_grows" in result.findings) == is_violated


def test_the_command_names_the_node_and_shows_both_states(model, tmp_path):
    run = command("check", model, "--property", "term_grows", cwd=tmp_path)
    assert run.returncode == 1
    assert "s before = Server(term=2)" in run.stdout
    assert "s after = Server(term=0)" in run.stdout


def server_term_grows(before: Server, after: Server):
    return after.term >= before.term


def promoted(old: Server, new: Durable):
    return new.term >= old.term


@pytest.mark.parametrize("keyword", ["always", "when_quiescent", "sometimes"])
@pytest.mark.parametrize("function", [term_grows, promoted])
def test_step_property_under_another_keyword_is_refused(keyword, function):
    with pytest.raises(ModelError, match=r"fits no two nodes; .* list it in every_step$"):
        check(Network({"a": Server()}, **{keyword: [function]}))


def test_step_property_that_needs_a_second_node_is_a_doubt():
    result = check(Network({"a": Server()}, always=[server_term_grows]))
    assert result.is_refused
    assert "use every_step" in result.warnings[-1]


def test_step_property_that_fits_two_nodes_is_checked_on_them_with_a_warning():
    result = check(Network({"a": Server(), "b": Server()}, always=[server_term_grows]))
    assert result.is_refused
    assert any(warning.endswith("use every_step") for warning in result.warnings)


def test_nodes_may_be_called_before_and_after():
    result = check(Network({"before": Server(), "after": Server()}, always=[term_grows]))
    assert [each.code for each in result.warnings] == ["idle-network"]


def test_property_of_pairs_still_holds_vacuously_for_one_node():
    def agree(p: Server, q: Server):
        return p.term == q.term

    assert check(Network({"a": Server()}, always=[agree]), accept=["vacuous", "idle-network"]).ok
