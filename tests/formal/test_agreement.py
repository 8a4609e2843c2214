"""roamcheck and TLC have the same states, transitions and violations, and a change is noticed."""

import pytest

from formal import compare, tlc
from formal.case import MODULAR, PUBLISHED, REPAIR, Case
from formal.selection import CI_CASES, MEDIUM_CASES, OTHER_READINGS, SLOW_CASES
from formal.walk import difference
from roamcheck import check
from roamcheck.checker.papers.mutants import apply

pytestmark = pytest.mark.usefixtures("tlc_jar")


@pytest.fixture(scope="module")
def graphs(request, tlc_jar):
    """Return TLC's graphs for the selected rows that use it, which can then share two JVMs."""
    rows = [row for row in request.session.items if row.path == request.path]
    rows = [row for row in rows if "graphs" in row.fixturenames]
    return tlc.graphs([row.callspec.params["case"] for row in rows])


def assert_agreement(case, graph):
    found = difference(case, graph)
    assert found is None, f"{case}\n{found}"
    # The walk executes single steps, so this also holds the engine that users get to TLC's counts.
    counts = check(case.system(), audit=0, reduce=False).stats
    assert (counts.states, counts.transitions) == (len(graph.facts), graph.transitions)


@pytest.mark.parametrize(
    "case",
    [*CI_CASES, *(pytest.param(case, marks=pytest.mark.slow) for case in MEDIUM_CASES)],
    ids=str,
)
def test_both_have_the_same_graph(case, graphs):
    assert_agreement(case, graphs[case])


@pytest.mark.slow
@pytest.mark.parametrize("case", SLOW_CASES, ids=str)
def test_both_have_the_same_larger_graph(case):
    assert_agreement(case, tlc.graphs([case])[case])


@pytest.mark.parametrize(
    ("case", "name"),
    [
        (Case("queues-at-the-mover", MODULAR, "real"), "queue"),
        (Case("queues-at-the-mover", PUBLISHED, "real"), "queue"),
        (Case("returns-for-several", PUBLISHED, "real"), "return-to"),
        (Case("broker-migration-far", PUBLISHED, "real"), "hop-test"),
        (Case("child-above-parent", PUBLISHED, "ideal"), "children"),
        (Case("merge-reroot", PUBLISHED, "real"), "reroot"),
    ],
    ids=str,
)
def test_another_reading_is_a_difference(case, name, graphs):
    other = Case(case.scenario, case.protocol, case.world, ((name, OTHER_READINGS[name]),))
    assert difference(other, graphs[case]) is not None


@pytest.mark.parametrize("case", [Case("queues-at-the-mover", REPAIR, "real")], ids=str)
def test_a_difference_is_printed_as_a_shortest_run_and_the_steps_of_each_side(case, graphs):
    found = difference(case, graphs[case], apply("mftr-1-l10-first-only"))
    *run, ours, our_effect, theirs, their_effect, _ = str(found).splitlines()
    # The link fails, both ends notice, and each of three events is published and reaches b3.
    assert len(run) == 1 + 2 + 3 * 2
    assert (ours, theirs) == ("only roamcheck has migrate(b3, b1, m5):", "only TLC has a step:")
    assert (our_effect.count("PUB"), their_effect.count("PUB")) == (2, 5)


@pytest.mark.parametrize("case", [Case("client-then-broker", PUBLISHED, "real")], ids=str)
def test_a_violation_that_only_one_side_sees_is_a_difference(case, graphs):
    lost = {("violates", "delivered")}
    graph = graphs[case]
    blind = graph._replace(facts={view: facts - lost for view, facts in graph.facts.items()})
    assert difference(case, blind).lines == ["only in roamcheck: violates delivered"]


@pytest.mark.parametrize("case", [Case("stranger-then-merge", REPAIR, "real")], ids=str)
def test_states_with_one_view_must_have_the_same_successors(case, graphs):
    view, facts = next(iter(graphs[case].facts.items()))
    successors = graphs[case].successors[view]
    with pytest.raises(tlc.TlcError, match="behave differently"):
        tlc.merged([(case, view, facts, successors), (case, view, facts, [])])


@pytest.mark.parametrize(
    ("case", "ghost", "name"),
    [
        (Case("lost-unsubscription", PUBLISHED, "real"), "barred", "no-phantom"),
        (Case("stranger-then-merge", MODULAR, "real"), "unrouted", "delivered"),
    ],
    ids=str,
)
def test_the_compared_graphs_have_violations_that_depend_on_a_rest(case, ghost, name, graphs):
    violating = [view for view, facts in graphs[case].facts.items() if ("violates", name) in facts]
    assert any(fact[0] == ghost for view in violating for fact in view)


def test_the_script_compares_both_worlds(capsys):
    assert compare.main(["--reading", "hop-test=listed", "broker-migration-far"]) == 0
    assert capsys.readouterr().out.count("roamcheck has the same") == 2


def test_the_script_refuses_a_reading_that_is_not_specified(capsys):
    with pytest.raises(SystemExit, match="2"):
        compare.main(["--reading", "split-horizon=on", "client-then-broker"])
    assert "leaves out split-horizon=on" in capsys.readouterr().err
