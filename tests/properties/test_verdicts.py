"""How the verdicts of an exhaustive check may change when the scenario does."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from roamcheck import check

from .networks import PUBLISHED, REPAIRED, Layout, examples, layouts, scenario

SMALL = layouts("2-3", subscribers=1)
MOVE = st.sampled_from(["migrate", "move_client", "partition"])


def explore(target, protocol=PUBLISHED, **options):
    """Try every interleaving. Return the properties that fail, and the number of states."""
    result = check(target, protocol=protocol, **options)
    assert result.stats.complete
    return {name for name, each in result.properties.items() if each.failed}, result.stats.states


def one_event(layout, kind, times=1):
    return scenario(layout, [kind], times, events=["e1"])


@examples(6)
@given(SMALL, MOVE, st.permutations(["x", "y", "z"]))
def test_the_names_of_brokers_do_not_matter(layout, kind, names):
    new = dict(zip(layout.brokers, names, strict=False))
    links = tuple((new[parent], new[child]) for parent, child in layout.links)
    renamed = Layout(links, new[layout.publisher], tuple(new[home] for home in layout.homes))
    assert explore(one_event(renamed, kind)) == explore(one_event(layout, kind))


@examples(4)
@given(SMALL, MOVE, st.data())
def test_an_idle_leaf_hides_no_failure(layout, kind, data):
    leaf = (data.draw(st.sampled_from(layout.brokers)), "idle")
    failed, _ = explore(one_event(layout, kind))
    failed_with_leaf, _ = explore(one_event(layout._replace(links=(*layout.links, leaf)), kind))
    assert failed <= failed_with_leaf


@pytest.mark.parametrize("acknowledged", [False, True])
@examples(4)
@given(SMALL)
def test_more_loss_never_helps(acknowledged, layout):
    links = {"protocol": REPAIRED, "reading": {"acknowledged-links": "on"}} if acknowledged else {}
    links["reduce"] = False  # queues would stand in for the frames that are lost
    failed, states = explore(one_event(layout, "lose", times=0), **links)
    failed_with_loss, states_with_loss = explore(one_event(layout, "lose", times=1), **links)
    assert states < states_with_loss  # something was indeed lost
    assert failed <= failed_with_loss
    assert ("delivered" in failed_with_loss) != acknowledged
