"""Whatever `check` can do within the budgets has a chance in a hunt.

A planted bug tests only what somebody has thought of. So the oracle lists every transition of a
tiny scenario with `fire`, and asks which of them no seed takes.
"""

from collections import Counter
from dataclasses import replace
from itertools import permutations, product
from random import Random

import pytest

from roamcheck.checker.papers.families.runs import BrokerRun, Placement, Setup, is_move
from roamcheck.checker.papers.families.scenarios import config_of, model_steps, run_step
from roamcheck.checker.papers.families.system import load_hunt
from roamcheck.checker.papers.families.universe import FILTER_NAMES, FILTERS
from roamcheck.checker.papers.hunts.drawing import ScenarioDriver
from roamcheck.checker.papers.hunts.hunter import Hunter
from roamcheck.checker.papers.hunts.swarm import ACTIONS, swarm_config
from roamcheck.model.interface import Disabled, StepKind, fire
from roamcheck.spec.readings import REPAIRED
from support.commands import roamcheck as command

MAX_SEEDS = 200_000  # a probe ends as soon as it has seen everything
BROKERS = ("b1", "b2")
TREE = Setup({"b1": None, "b2": "b1"}, {"s1": Placement("b2", ("f1",))}, {"p1": "b1"})
APART = replace(TREE, parents=dict.fromkeys(BROKERS))
LATE = replace(TREE, subscribers={"s1": Placement(None, ("f1",))})
ALONE = Setup({"b1": None}, {"s1": Placement("b1", ("f1",))}, {"p1": "b1"})
MOVES = {
    "client-move": [("detach", "s1", "")],
    "publisher-move": [("detach", "p1", "")],
    "join": [],  # an attach, which every probe has
    "subscribe": [*product(["subscribe"], ["s1"], FILTER_NAMES)],
    "unsubscribe": [*product(["unsubscribe"], ["s1"], FILTER_NAMES)],
    "crash-durable": [*product(["crash"], BROKERS, ["durable"])],
    "crash-volatile": [*product(["crash"], BROKERS, ["volatile"])],
    **{
        kind: [(kind, *ends) for ends in permutations(BROKERS)]
        for kind in ("link-down", "migrate", "merge")
    },
}
SETUPS = {"join": LATE, "migrate": APART, "merge": APART}
SILENT = {"assumptions": {"radio": "silent"}}
ACKNOWLEDGED = {"reading": {"acknowledged-links": "on"}}
MANY_SEEDS = pytest.mark.slow  # the rarest transitions take a minute in all


def hunter_of(protocol=REPAIRED, **options):
    return Hunter(load_hunt(protocol=protocol, strategy="swarm", **options).hunt)


def reference(hunt, setup):
    """Return the model of a setup, and its steps by the names that a run gives them."""
    moves = [("publish", "p1", f"e{k + 1}") for k in range(hunt.moves[-1])]
    moves += product(["attach"], ["s1", "p1"], setup.parents)
    moves += [move for kind in hunt.kinds for move in MOVES[kind]]
    scenario = config_of(hunt.config, BrokerRun(setup, moves), "probe").scenario
    scenario = replace(scenario, filters=FILTERS, free=hunt.config.scenario.free)
    model = replace(hunt.config, scenario=scenario).model()
    steps = {run_step(s): s for s in model.steps if s.kind is not StepKind.ENVIRONMENT}
    # Without their costs, listed moves come in any order. Faults keep the model's budgets.
    for move, index in zip(moves, model_steps(model, moves), strict=True):
        steps[move] = replace(model.steps[index], cost=None)
    return model, steps


def state_graph(hunt, setup):
    """Return each state's successors by step. States are numbers, and 0 is the initial one."""
    model, steps = reference(hunt, setup)
    subscriber = [slot.name for slot in model.layout.slots].index("s1")
    queue = [(model.initial_states[0], 0, 0)]
    numbers = {queue[0]: 0}
    graph = []
    for state, moves, events in queue:
        graph.append({})
        for name, step in steps.items():
            action, subject, target = name
            is_return = action == "attach" and (subject == "p1" or state[subscriber].broker)
            spent = moves + (is_move(name) and not is_return)
            if spent > hunt.moves[-1] or (action == "publish" and target != f"e{events + 1}"):
                continue
            if isinstance(after := fire(model, step, state), Disabled):
                continue
            successor = after, spent, events + (action == "publish")
            if successor not in numbers:
                numbers[successor] = len(queue)
                queue.append(successor)
            graph[-1][name] = numbers[successor]
    return graph


def assert_every_transition_is_drawn(setup, kinds=(), moves=1, **options):
    hunt = hunter_of(brokers=len(setup.parents), kinds=kinds, moves=moves, **options).hunt
    hunt = replace(hunt, config=replace(hunt.config, properties=()))  # a violation ends a run
    hunter = Hunter(hunt)
    graph = state_graph(hunt, setup)
    missed = {(state, step) for state, successors in enumerate(graph) for step in successors}
    actions = {step[0] for _, step in missed}
    assert actions >= {move[0] for kind in kinds for move in MOVES[kind]}
    assert ("lose" in actions) == ("losses" in options)
    assert ("repeat" in actions) == ("repeats" in options)
    for seed in range(MAX_SEEDS):
        rng = Random(seed)
        network = hunter.start(setup)
        ScenarioDriver(hunt, swarm_config(hunt.strategy, seed, rng), rng, network).run()
        state = 0
        for step in network.steps:
            if step[:2] == ("publish", "s1"):  # in a scenario, each event has one publisher
                break
            assert step in graph[state], f"outside the model: {network.steps}"
            missed.discard((state, step))
            state = graph[state][step]
        if not missed:
            break
    assert not sorted(missed)


def test_every_kind_of_move_and_fault_has_a_probe():
    assert {*ACTIONS} - {"link-up"} == {"publish", "lose", "repeat", *MOVES}


@pytest.mark.parametrize("kind", MOVES)
def test_a_loss_can_come_anywhere_after_the_last_move(kind):
    assert_every_transition_is_drawn(SETUPS.get(kind, TREE), [kind], losses=1, **SILENT)


@pytest.mark.parametrize(
    "faults",
    [
        {"losses": 2, **SILENT},
        {"repeats": 2},
        pytest.param({"losses": 1, "repeats": 1, **SILENT}, marks=pytest.mark.slow),
    ],
    ids=["losses", "repeats", "both"],
)
def test_two_faults_can_come_in_any_order(faults):
    assert_every_transition_is_drawn(ALONE, **faults, **ACKNOWLEDGED)


@MANY_SEEDS
def test_a_repeat_can_meet_a_link_that_fails():
    assert_every_transition_is_drawn(ALONE, ["publisher-move"], 2, repeats=1, **ACKNOWLEDGED)


@MANY_SEEDS
@pytest.mark.parametrize(
    ("setup", "kinds"),
    [(ALONE, ["client-move"]), (TREE, ["link-down", "merge"]), (APART, ["migrate", "unsubscribe"])],
    ids=["roaming", "healing", "migrating"],
)
@pytest.mark.parametrize("protocol", ["mft-pubsub", REPAIRED])
def test_two_moves_and_a_loss_can_overlap_in_any_way(protocol, setup, kinds):
    assert_every_transition_is_drawn(
        setup, kinds, moves=2, protocol=protocol, losses=1, assumptions={"radio": "detected"}
    )


def test_two_moves_can_overlap_in_any_way():
    assert_every_transition_is_drawn(TREE, ["link-down", "merge"], moves=2)


def test_most_runs_lose_messages_and_many_after_their_last_move():
    hunter = hunter_of(brokers="2-8", **SILENT, **ACKNOWLEDGED)
    losses = Counter()
    late = 0
    for seed in range(100):
        actions = [s[0] for s in hunter.run(seed).steps if is_move(s) or s[0] == "lose"]
        losses[actions.count("lose")] += 1
        late += actions[-1] == "lose"
    assert max(losses) == 3
    assert losses[0] <= 15
    assert late >= 10


def test_recovery_from_many_losses_is_not_taken_for_an_endless_run():
    hunter = hunter_of(brokers=3, moves=10, losses=1_000, **SILENT, **ACKNOWLEDGED)
    assert not any(hunter.run(seed).failures for seed in range(20))


@pytest.mark.parametrize(
    ("options", "code"),
    [
        ("--radio silent --moves 1 --seeds 500", 1),
        ("--radio silent --moves 2 --seeds 500", 1),
        ("--moves 1 --seeds 100", 0),
    ],
)
def test_one_move_suffices_to_fail_on_a_silent_radio(options, code, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    hunt = f"hunt --protocol {REPAIRED} --strict --first --brokers 2-3 {options}"
    result = command(*hunt.split())
    assert result.returncode == code
    assert ("violated" in result.stdout.lower()) == bool(code)
