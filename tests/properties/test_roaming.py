"""The repair survives whatever Hypothesis does to its clients, brokers, links and messages."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from hypothesis.stateful import (
    RuleBasedStateMachine,
    initialize,
    invariant,
    precondition,
    rule,
    run_state_machine_as_test,
)

from roamcheck.strategies import scenarios

from . import oracle
from .networks import MOVES, REPAIRED, examples, first_state, layouts, steps


def rule_to(kind):
    """Return a rule that takes any enabled step of this kind."""

    def take(self, step):
        self.state = self.state.step(step)

    take.__name__ = kind  # a failing run is printed with these names
    choices = st.runner().flatmap(lambda self: st.sampled_from(steps(self.state, kind)))
    return precondition(lambda self: steps(self.state, kind))(rule(step=choices)(take))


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

    def __init__(self, is_lossy):
        super().__init__()
        self.is_lossy = is_lossy
        self.state = None

    @initialize(layout=layouts())
    def build(self, layout):
        """Begin with an event on its way, or few runs would have one to lose."""
        kinds = tuple(kind for kind in MOVES if kind != "lose" or self.is_lossy)
        first = first_state(layout, REPAIRED, kinds, acknowledged=self.is_lossy)
        self.state = first.step("publish(p1, e1)", f"deliver(p1, {layout.publisher})")

    @rule(seed=st.integers(0, 9))
    def settle(self, seed):
        self.state = self.state.settle(seed=seed)

    @invariant()
    def routes_are_right_and_no_event_arrives_twice(self):
        assert not oracle.faults(self.state)

    def teardown(self):
        """Every event is delivered eventually."""
        if self.state is not None:
            assert not oracle.eventual_faults(self.state)


@pytest.mark.parametrize("is_lossy", [False, True], ids=["reliable", "lossy but acknowledged"])
def test_the_repair_survives_long_runs(is_lossy):
    settings = examples(25, stateful_step_count=25)
    run_state_machine_as_test(lambda: Roaming(is_lossy), settings=settings)


@examples(15)
@given(scenario=scenarios(brokers="2-4", moves="1-2", protocol=REPAIRED))
def test_the_repair_survives_every_schedule_of_short_runs(roamcheck, scenario):
    """A second opinion: roamcheck tries all interleavings, and its own properties judge them."""
    # In some scenarios, the subscriber is out of the publisher's reach.
    checked = roamcheck(scenario, protocol=REPAIRED, accept="vacuous:eventual-delivery")
    checked.holds("eventual-delivery", "no-duplicate", "no-routing-loop", "routing-converged")
