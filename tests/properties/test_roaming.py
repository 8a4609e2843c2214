"""The repair survives whatever Hypothesis does to its clients, brokers, links and messages."""

from itertools import product
from random import Random

import networkx as nx
import pytest
from hypothesis import Phase, given
from hypothesis import strategies as st
from hypothesis.stateful import (
    RuleBasedStateMachine,
    initialize,
    invariant,
    precondition,
    rule,
    run_state_machine_as_test,
)

from roamcheck import variant
from roamcheck.spec.repaired import frames
from roamcheck.spec.repaired import mftr_alg2_events as events
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Send
from roamcheck.strategies import scenarios

from . import oracle
from .networks import MOVES, PROBES, REPAIRED, TOPICS, examples, first_state, layouts, steps

SEEDS = st.integers(0, 99)
# Each of these mutants lacks one of the repair's two rules for filters across a merge.
MERGE_BUGS = ["mftr-3-l39-no-other-filters", "clients-on-filters-no-filters-version"]


def choices(run, kind):
    """Return the enabled steps of one kind, and keep the spare events for `Roaming.take`."""
    return [step for step in steps(run.state, kind) if not any(e in step for e in PROBES.values())]


def rule_to(kind):
    """Return a rule that takes any enabled step of this kind."""

    def take(self, step):
        self.take(step)

    take.__name__ = kind  # a failing run is printed with these names
    offered = st.runner().flatmap(lambda self: st.sampled_from(choices(self.run, kind)))
    return precondition(lambda self: choices(self.run, kind))(rule(step=offered)(take))


class Roaming(RuleBasedStateMachine):
    # With a rule for each kind, the many possible migrations do not crowd out the rare losses.
    publish = rule_to("publish")
    move_client = rule_to("move_client")
    change_filter = rule_to("change_filter")
    migrate = rule_to("migrate")
    partition = rule_to("partition")
    merge = rule_to("merge")
    lose = rule_to("lose")
    deliver = rule_to("deliver")

    def __init__(self, is_lossy=False, protocol=REPAIRED, **options):
        super().__init__()
        self.kinds = tuple(kind for kind in MOVES if kind != "lose" or is_lossy)
        readings = (("acknowledged-links", "on"),) if is_lossy else ()
        self.options = {"protocol": protocol, "readings": readings, **options}
        self.run = None
        self.has_crossed = False

    @initialize(layout=layouts())
    def build(self, layout):
        """Begin with an event on its way, or few runs would have one to lose."""
        first = first_state(layout, self.kinds, tuple(TOPICS), **self.options)
        self.run = oracle.Run(first).step("publish(p1, e1)", f"deliver(p1, {layout.publisher})")

    @rule(seed=SEEDS)
    def settle(self, seed):
        self.run = self.run.settle(seed)

    @precondition(lambda self: not self.has_crossed)  # it costs as much as the rest of a run
    @rule(seed=SEEDS)
    def change_filters_across_a_partition(self, seed):
        """Cut the tree, let s1 cross the cut while it changes its filters, and merge.

        Single rules would seldom line up like this. States are immutable, so every pair of changes
        is tried from the same state, and the run goes on from one of them.
        """
        self.has_crossed = True
        random = Random(seed)
        start = oracle.healed(self.run)
        start = start.step(random.choice(steps(start.state, "partition"))).settle()
        graph = start.state.graph
        near = nx.node_connected_component(graph, start.state.nodes["s1"].broker)
        far = random.choice(sorted(graph.nodes - near))
        ends = []
        for at_home, away, abroad in product([None, *PROBES], repeat=3):
            if [at_home, away, abroad].count(None) != 1:
                continue
            run = toggled(start, at_home).settle()
            (leave,) = [s for s in steps(run.state, "move_client") if s.startswith("detach(s1")]
            run = toggled(run.step(leave).settle(), away)
            run = toggled(run.step(f"attach(s1, {far})"), abroad)
            self.run = run if abroad else run.settle()
            self.let_brokers_work()
            self.take(random.choice(steps(self.run.state, "merge")))
            self.let_brokers_work()
            ends.append(self.run)
        self.run = random.choice(ends)

    def let_brokers_work(self):
        """Take all steps but those of s1, which so cannot yet correct a broker's filters."""
        for _ in range(300):
            pending = [s for s in steps(self.run.state, "deliver") if not s.endswith("s1)")]
            if not pending:
                return
            self.take(pending[0])

    def take(self, step):
        """Take the step. If the publisher's broker is then wrong about a filter, try an event."""
        self.run = run = self.run.step(step)
        entries = oracle.entries(run.state)
        for topic in sorted({f for _, f in (run.known - entries) | (run.gone & entries)}):
            self.judge(run.step(f"publish(p1, {PROBES[topic]})"))

    def judge(self, run):
        found = oracle.eventual_faults(run)
        assert not found, found

    @invariant()
    def routes_are_right_and_no_event_arrives_twice(self):
        assert not oracle.faults(self.run)

    def teardown(self):
        """Every owed event is delivered eventually."""
        if self.run is not None:
            self.judge(self.run)


def toggled(run, topic):
    """Let s1 drop this filter if it has it, and take it otherwise."""
    if topic is None:
        return run
    action = "unsubscribe" if topic in run.state.nodes["s1"].wants else "subscribe"
    return run.step(f"{action}(s1, {topic})")


@pytest.mark.parametrize("is_lossy", [False, True], ids=["reliable", "lossy but acknowledged"])
def test_the_repair_survives_long_runs(is_lossy):
    settings = examples(20, stateful_step_count=25)
    run_state_machine_as_test(lambda: Roaming(is_lossy), settings=settings)


@pytest.mark.parametrize("mutant", MERGE_BUGS)
def test_the_machine_fails_if_a_merge_can_erase_a_filter(mutant):
    settings = examples(50, stateful_step_count=10, phases=[Phase.generate])
    with pytest.raises(AssertionError, match="lost event"):
        run_state_machine_as_test(
            lambda: Roaming(protocol="mft-pubsub-r", mutant=mutant), settings=settings
        )


class Compared(Roaming):
    """The same runs, in which roamcheck's properties must say what the oracle says."""

    def __init__(self, seen, **options):
        super().__init__(**options)
        self.seen = seen

    def judge(self, run):
        found = oracle.eventual_faults(run)
        violated = oracle.healed(run).state.violated
        assert ("delivered" in violated) == bool(found & {"lost event", "stranded event"})
        assert ("no-phantom" in violated) == ("unwanted event" in found)
        self.seen |= found

    @invariant()
    def routes_are_right_and_no_event_arrives_twice(self):
        """These protocols may have wrong routes."""

    def teardown(self):
        """Publish the remaining events at rest too, in case a table hides a wrong filter."""
        if self.run is not None:
            super().teardown()
            run = oracle.healed(self.run)
            self.judge(run.step(*steps(run.state, "publish")))


def matched_by_old_filters(i, e, rules):
    """Send an event on heat to every known subscriber, even to one that has dropped heat."""
    is_heat = rules.matches("heat", e)
    return sorted({*events.matched(i, e, rules), *(s for s, _ in i.directions if is_heat)})


NEVER_FORGETS = variant("mft-pubsub-r", replace={events.matched: matched_by_old_filters})


@pytest.mark.parametrize(
    ("fault", "options"),
    [
        ("lost event", {"protocol": "mft-pubsub-r", "mutant": MERGE_BUGS[1]}),
        ("unwanted event", {"protocol": NEVER_FORGETS}),
    ],
)
def test_roamcheck_agrees_with_the_oracle_about_faulty_protocols(fault, options):
    seen = set()
    settings = examples(8, stateful_step_count=10)
    run_state_machine_as_test(lambda: Compared(seen, **options), settings=settings)
    assert fault in seen


def echoes(i, z, m, rules):
    """Send each event of a subscriber back to it, whatever its filters are."""
    i, sends = events.on_pub_of_publisher(i, z, m, rules)
    return Reaction(i, (*sends, Send(z, m)))


ECHOES = variant("mft-pubsub-r", replace={events.on_pub_of_publisher: echoes})


@pytest.mark.parametrize("protocol", [REPAIRED, ECHOES], ids=["repaired", "echoes"])
@examples(5)
@given(layout=layouts())
def test_own_events_stop_after_unsubscribing(protocol, layout):
    first = first_state(layout, ("change_filter",), source="s1", protocol=protocol)
    run = toggled(oracle.Run(first), "heat").settle().step("publish(s1, e1)").settle()
    assert oracle.faults(run) == ({"unwanted event"} if protocol is ECHOES else set())
    assert ("no-phantom" in run.state.violated) == (protocol is ECHOES)


def discards_events(line, frame):
    """Acknowledge every frame, but pass on no event."""
    receipt = frames.receive(line, frame)
    return receipt._replace(message=None) if hasattr(frame.message, "event") else receipt


DEAF = variant("mft-pubsub-r", replace={frames.receive: discards_events})


@pytest.mark.parametrize("protocol", [REPAIRED, DEAF], ids=["repaired", "deaf"])
@examples(5)
@given(layout=layouts())
def test_an_acknowledged_event_arrives(protocol, layout):
    first = first_state(layout, (), readings=(("acknowledged-links", "on"),), protocol=protocol)
    run = oracle.Run(first).step("publish(p1, e1)").settle()
    assert oracle.eventual_faults(run) == ({"lost event"} if protocol is DEAF else set())
    assert ("delivered" in run.state.violated) == (protocol is DEAF)


@examples(15)
@given(scenario=scenarios(brokers="2-4", moves="1-2", protocol=REPAIRED))
def test_the_repair_survives_every_schedule_of_short_runs(roamcheck, scenario):
    """A second opinion: roamcheck tries all interleavings, and its own properties judge them."""
    # In some scenarios, the subscriber is out of the publisher's reach.
    checked = roamcheck(scenario, protocol=REPAIRED, accept="vacuous:eventual-delivery")
    checked.holds("eventual-delivery", "no-duplicate", "no-routing-loop", "routing-converged")
