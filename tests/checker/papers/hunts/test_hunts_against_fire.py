"""A hunt runs in place and checks incrementally. It must agree with `fire` after every step."""

from dataclasses import replace
from itertools import permutations, product
from random import Random

import pytest

from roamcheck.checker.papers.families.hunt import make_hunt
from roamcheck.checker.papers.families.runs import BrokerRun, Placement, Setup, is_move
from roamcheck.checker.papers.families.scenarios import config_of, model_steps, run_step
from roamcheck.checker.papers.families.universe import FILTER_NAMES, FILTERS
from roamcheck.checker.papers.hunts.hunter import Hunter
from roamcheck.checker.papers.mutants import MUTANTS
from roamcheck.checker.papers.system import ScenarioSystem
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.model.compiler.layout import BUDGET
from roamcheck.model.interface import Disabled, PropertyKind, StepKind, fire
from roamcheck.model.worlds import ASSUMPTIONS, WORLDS
from roamcheck.nodes.errors import ModelError
from roamcheck.spec.properties import PROPERTIES
from roamcheck.spec.protocols import PROTOCOLS
from roamcheck.spec.readings import HEARTBEATS, READINGS, REPAIRED
from support.tables import sample
from support.timed_variants import CASES

SEEDS = range(2)
OTHER_MOVES = 25
WALK_LENGTH = 80
MISDIRECTING = "tr19-1-l15-wrong-interface"  # it sends to publishers
LAYERS = [{}, {"acknowledged-links": "on"}, {"custody": "on"}]
LAYERED_PROTOCOLS = [*product(["mft-pubsub"], LAYERS[:2]), *product([REPAIRED], LAYERS)]


class Comparison:
    """A running network beside a model without budgets, which has the run's moves and others."""

    def __init__(self, hunter, run, random):
        hunt = hunter.hunt
        others = possible_moves(run.setup, PROTOCOLS[hunt.config.protocol])
        moves = [*dict.fromkeys([*run.moves, *random.choices(others, k=OTHER_MOVES)])]
        scenario = config_of(hunt.config, replace(run, steps=moves), "run").scenario
        filters = tuple(dict.fromkeys([*FILTERS, *scenario.filters]))  # a wide run has its own
        scenario = replace(scenario, filters=filters, free=replace(scenario.free, repeats=1))
        system = ScenarioSystem(replace(hunt.config, scenario=scenario), hunt.mutant)
        self.model, self.layout = system.builder().compiled
        steps = [replace(step, cost=None) for step in self.model.steps]
        self.steps = {run_step(s): s for s in steps if s.kind is not StepKind.ENVIRONMENT}
        self.steps |= zip(moves, (steps[i] for i in model_steps(self.model, moves)), strict=True)
        self.protocol_steps = [key for key, step in self.steps.items() if step.kind.is_node_step]

    def start(self, network):
        self.network = network
        self.state = self.model.initial_states[0]
        self.compare_states(range(len(self.state)))

    def successor(self, step):
        try:
            return fire(self.model, self.steps[step], self.state)
        except Exception as error:
            return error

    def attempt(self, step):
        """Offer the step to both, and return whether they took it."""
        after = self.successor(step)
        is_enabled = not isinstance(after, Disabled)
        assert self.network.take(step) == is_enabled, (step, after)
        if isinstance(after, Exception):
            assert [*self.network.failures] == [NO_EXCEPTION]
        elif is_enabled:
            changed = [i for i, value in enumerate(after) if value is not self.state[i]]
            self.state = after
            self.compare_states(changed)
        else:
            self.compare_slots()
        return is_enabled

    def compare_slots(self):
        for name, value in zip(self.layout.names, self.state, strict=True):
            assert name == BUDGET or self.value(name) == value, (name, self.network.steps)

    def value(self, name):
        """Return the run's value. The model records no rest for a broker without publishers."""
        value = self.network.value(name)
        if name not in self.layout.subscriber:
            return value
        known = tuple((f, b) for f, b in value.known_since_rest if b in self.layout.first_brokers)
        return replace(value, known_since_rest=known)

    def compare_states(self, changed):
        network = self.network
        self.compare_slots()
        enabled = [s for s in self.protocol_steps if not isinstance(self.successor(s), Disabled)]
        assert sorted(network.enabled) == sorted(enabled), network.steps
        is_quiescent = self.model.quiescent(self.state)
        assert is_quiescent == (not enabled), network.steps
        violated = {
            (prop.name, violation.conjunct)
            for prop in self.model.properties
            if is_quiescent or prop.kind is PropertyKind.EVERY_STATE
            for predicate in prop.predicates
            if is_quiescent or not set(changed).isdisjoint(predicate.reads)
            if (violation := predicate.check(tuple(self.state[i] for i in predicate.reads)))
        }
        assert network.failures.keys() == {name for name, _ in violated}, network.steps
        assert {failure.kind() for failure in network.failures.values()} <= violated


def possible_moves(setup, protocol):
    brokers = setup.parents
    clients = [*setup.publishers, *(setup.subscribers if "attach" in protocol.moves else ())]
    moves = [*product(("subscribe", "unsubscribe"), setup.subscribers, FILTER_NAMES)]
    moves += product(["attach"], clients, brokers)
    moves += product(["detach"], clients, [""])
    if "migrate" in protocol.moves:
        moves += product(["crash"], brokers, ("durable", "volatile"))
        for action in ("migrate", "merge", "link-down"):
            moves += [(action, u, v) for u, v in permutations(brokers, 2)]
    return moves


def compare(seeds=SEEDS, brokers=range(2, 6), **options):
    """Compare each seed's run, and a walk that also offers steps that are not enabled."""
    hunter = Hunter(make_hunt(brokers=brokers, strategy="swarm", max_steps=150, **options))
    for seed in seeds:
        run = hunter.run(seed)
        random = Random(seed)
        both = Comparison(hunter, run, random)
        both.start(hunter.start(run.setup))
        assert all(map(both.attempt, run.steps))
        assert both.network.run().failures == run.failures or run.failure.is_suspected

        network = hunter.start(run.setup)
        both.start(network)
        moves = [*filter(is_move, both.steps)]
        for _ in range(WALK_LENGTH):
            pool = random.choice([moves, [*both.steps], *[network.enabled or moves] * 4])
            both.attempt(random.choice(pool))
            if network.is_over:
                break


@pytest.mark.parametrize("world", WORLDS)
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_every_protocol_agrees(protocol, world):
    compare(protocol=protocol, world=world)


@pytest.mark.parametrize("world", WORLDS)
@pytest.mark.parametrize(
    ("protocol", "reading"),
    [
        *((protocol, {}) for protocol in PROTOCOLS),
        ("phoenix", {"replay": "since-timestamp"}),
        ("mft-pubsub", {"matching": "first-broker"}),
    ],
)
def test_every_protocol_agrees_on_acknowledged_links(protocol, reading, world):
    reading = {**reading, "acknowledged-links": "on"}
    lossy = {"assumptions": {"radio": "silent"}, "repeats": 2}
    compare(protocol=protocol, world=world, reading=reading, **lossy)


@pytest.mark.parametrize("protocol", ["mft-pubsub", REPAIRED])
def test_a_large_network_agrees(protocol):
    compare(seeds=[0], brokers=range(12, 13), subscribers=range(11, 12), protocol=protocol)


@pytest.mark.parametrize(
    ("protocol", "name", "value"),
    [
        (reading.only[0] if reading.only else "mft-pubsub", reading.name, value)
        for reading in READINGS
        if reading.only != HEARTBEATS
        for value in reading.values[1:]
    ],
)
def test_every_reading_agrees(protocol, name, value):
    compare(protocol=protocol, reading={name: value})


@pytest.mark.parametrize(
    ("values", "protocol", "layers"),
    [
        (values, *Random(str(values)).choice(LAYERED_PROTOCOLS))
        for values in product(*ASSUMPTIONS.values())
    ],
    ids=lambda value: value if isinstance(value, str) else "-".join(value),
)
def test_all_assumptions_agree(values, protocol, layers):
    compare(
        seeds=Random(str(values)).sample(range(1_000), 2),
        protocol=protocol,
        reading=layers,
        assumptions=dict(zip(ASSUMPTIONS, values, strict=True)),
        repeats=2 if "acknowledged-links" in layers else None,
    )


@pytest.mark.parametrize(
    "name", [name for name, info in PROPERTIES.items() if not info.only and not info.reading]
)
def test_a_property_agrees_beyond_the_violations_of_others(name):
    compare(protocol="mft-pubsub", properties=[name])


@pytest.mark.parametrize("world", WORLDS)
@pytest.mark.parametrize("name", CASES)
def test_a_variants_timers_agree(name, world):
    seeds = Random(name + world).sample(range(1_000), 1)
    lossy = {"assumptions": {"radio": "silent"}} if name in ("resends", "gives-up") else {}
    compare(seeds, range(2, 4), protocol=CASES[name][1], world=world, **lossy)


def test_a_variants_timer_agrees_on_acknowledged_links():
    lossy = {"assumptions": {"radio": "silent"}, "reading": {"acknowledged-links": "on"}}
    compare(protocol=CASES["batches"][1], repeats=2, **lossy)


def mutants_by_failure():
    """Both sides call the same handlers, so one mutant serves for all that fail in its way."""
    first = {}
    for name, mutant in MUTANTS.items():
        if kill := mutant.killed_by:
            first.setdefault((kill.protocol, kill.readings, kill.world, kill.property), name)
    return first


@pytest.mark.parametrize("name", sample([*mutants_by_failure().values()], rows=5))
def test_each_kind_of_mutant_agrees(name):
    kill = MUTANTS[name].killed_by
    readings, *overrides = kill.readings.split()
    compare(
        seeds=Random(name).sample(range(1_000), 3),
        mutant=name,
        protocol=kill.protocol,
        readings=readings,
        reading=dict(override.split("=") for override in overrides),
        world=kill.world,
    )


def test_both_fail_at_a_message_to_a_publisher():
    hunter = Hunter(make_hunt(brokers=range(1, 2), mutant=MISDIRECTING))
    setup = Setup({"b1": None}, {"s1": Placement("b1", ("f1",))}, {"p1": "b1"})
    publish = "publish", "p1", "e1"
    deliver = "deliver", "p1", "b1"
    both = Comparison(hunter, BrokerRun(setup, [publish]), Random(0))
    both.start(hunter.start(setup))
    assert both.attempt(publish)
    assert isinstance(both.successor(deliver), ModelError)
    assert both.attempt(deliver)
    assert [*both.network.failures] == [NO_EXCEPTION]
