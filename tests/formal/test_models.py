"""The models in spec/formal/ run without flags, and end as its README says."""

import pytest

from formal import tlc
from formal.tlc import Verdict

OUTCOMES = {
    "LostEvent": Verdict.SAFETY_VIOLATED,
    "EndlessRun": Verdict.LIVENESS_VIOLATED,
    "StaleDistance": Verdict.SAFETY_VIOLATED,
    "RepairPasses": Verdict.PASSED,
}


def test_every_model_has_an_outcome_here_and_a_row_in_the_readme():
    configs = {path.stem for path in tlc.SPECIFICATION.glob("*.cfg") if "_TTrace_" not in path.name}
    assert configs - {"Algorithms", "Repair"} == OUTCOMES.keys()
    readme = (tlc.SPECIFICATION / "README.md").read_text(encoding="utf-8")
    assert [model for model in OUTCOMES if f"| `{model}` |" not in readme] == []


@pytest.mark.usefixtures("tlc_jar")
@pytest.mark.parametrize(
    ("model", "outcome"),
    [
        pytest.param(model, outcome, marks=[] if model == "LostEvent" else [pytest.mark.slow])
        for model, outcome in OUTCOMES.items()
    ],
)
def test_tlc_gives_the_stated_outcome(model, outcome):
    verdict, output = tlc.run([model])
    assert verdict is outcome
    # A counterexample names its steps.
    assert ('"receives"' in output) == (outcome is not Verdict.PASSED)


def run_own_model(definitions, config):
    """Return TLC's verdict on a reader's model, which builds on Examples.tla."""
    model = f"---- MODULE Own ----\nEXTENDS Algorithms, Captions, Examples\n{definitions}\n====\n"
    verdict, _ = tlc.run(["Own"], {"Own.tla": model, "Own.cfg": config})
    return verdict


def config_of(model):
    return (tlc.SPECIFICATION / f"{model}.cfg").read_text(encoding="utf-8")


@pytest.mark.usefixtures("tlc_jar")
@pytest.mark.parametrize(
    "name", ["EventualQuiescence", pytest.param("EventualDelivery", marks=pytest.mark.slow)]
)
def test_a_move_that_waits_for_a_rest_does_not_hide_an_endless_run(name):
    model = r"""
Moves == RacingMoves("mft-pubsub", "listed").moves
         \cup {Move("last", "detach", "p1", "none", {"back"}, TRUE)}
Model == "waiting" :> ThreeBrokers("mft-pubsub", "listed", "b2", Moves)"""
    config = config_of("EndlessRun").replace("EventualQuiescence", name)
    assert run_own_model(model, config) is Verdict.LIVENESS_VIOLATED


@pytest.mark.slow
@pytest.mark.usefixtures("tlc_jar")
def test_stale_distance_delivers_its_event_without_the_second_move():
    """So the model shows the outdated route, and not a failure at the first move."""
    model = (tlc.SPECIFICATION / "StaleDistance.tla").read_text(encoding="utf-8")
    lines = [line for line in model.splitlines() if 'Move("second"' not in line]
    one_move = "\n".join(lines).replace('{"second"}', '{"first"}')
    verdict, _ = tlc.run(["StaleDistance"], {"StaleDistance.tla": one_move})
    assert verdict is Verdict.PASSED


@pytest.mark.usefixtures("tlc_jar")
def test_a_filter_that_has_no_name_is_rejected():
    model = """
Model == "renamed" :> [ClientThenBroker("mft-pubsub", "message") EXCEPT
                         !.clients.s1.filters = {"hot"}, !.events.e1.matches = {"hot"}]"""
    assert run_own_model(model, config_of("LostEvent")) is Verdict.FALSE_ASSUMPTION


@pytest.mark.usefixtures("tlc_jar")
def test_each_kind_of_omission_makes_a_scenario_incomplete():
    # One run serves all rows. TLC reaches the lost event only if each assumption is true.
    omissions = [
        '!.clients.s1.filters = {"hot"}',
        '!.events.e1.matches = {"hot"}',
        '!.moves = {Move("add", "subscribe", "s1", "hot", {}, FALSE)}',
        '!.moves = {Move("add", "subscribe", "p1", "f1", {}, FALSE)}',
        "!.names = Tail(@)",  # a broker
        "!.names = SubSeq(@, 1, 5)",  # a client
        '!.names = Append(@, "f1")',
        "!.subscribers = {}",
    ]
    lines = ['Model == "whole" :> ClientThenBroker("mft-pubsub", "message")']
    lines += [f'ASSUME ~IsComplete([Model["whole"] EXCEPT {each}])' for each in omissions]
    assert run_own_model("\n".join(lines), config_of("LostEvent")) is Verdict.SAFETY_VIOLATED
