"""In a scope, a loss is no move: it has its own bound, which the verdict states."""

import json

import pytest

import roamcheck as api
from roamcheck import variant
from roamcheck.checker.papers.families.system import load_hunt
from roamcheck.checker.papers.hunts.hunt_scopes import scopes_within
from roamcheck.checker.papers.normal.form import Reduction
from roamcheck.spec.algorithms import clients
from roamcheck.spec.repaired.mftr_alg2_events import on_pub_of_publisher
from roamcheck.spec.state import Subscriber
from support import commands

REPAIR = "mft-pubsub-r"
SMALL = {"brokers": 1, "kinds": ["subscribe"], "properties": ["routing-converged"]}
BOUNDS = [{"concurrent_moves": 1}, {"pending": 1}, {"pending": 2}]


def repeating(copies):
    """Return the repair with a subscriber that sends each SUB `copies` times."""

    def subscriptions(s, added, removed, rules):
        reaction = clients.subscriptions(s, added, removed, rules)
        return reaction._replace(sends=tuple(reaction.sends) * copies)

    return variant(REPAIR, replace={clients.subscriptions: subscriptions})


@pytest.mark.parametrize("bound", BOUNDS, ids=str)
@pytest.mark.parametrize("radio", ["silent", "detected", "silent:1", "detected:1"])
def test_the_message_of_the_only_move_can_be_lost(bound, radio):
    result = api.check(protocol=REPAIR, radio=radio, **SMALL, **bound)
    assert result["routing-converged"].failed


@pytest.mark.parametrize("bound", BOUNDS, ids=str)
@pytest.mark.parametrize("copies", [2, 5])
def test_repeating_a_message_survives_only_fewer_losses_than_copies(bound, copies):
    keywords = {"protocol": repeating(copies), **SMALL, **bound}
    passed = api.check(losses=copies - 1, **keywords)
    assert passed.exit_code == 0
    assert "lose" in passed.scopes[0].fired
    for radio in (f"silent:{copies}", "silent"):
        (finding,) = api.check(radio=radio, **keywords).findings
        assert finding.scenario.free.losses == copies


@pytest.mark.parametrize("bound", BOUNDS[:2], ids=str)
def test_an_idle_state_allows_losses_again(bound):
    """The broker misses both filters only if one SUB is lost, and after an idle state another."""
    keywords = SMALL | bound | {"protocol": REPAIR, "filters": 2, "properties": ["well-formed"]}
    (bounded,) = api.check(radio="silent:1", **keywords).scopes
    (unbounded,) = api.check(radio="silent", **keywords).scopes
    assert bounded.rest_states == unbounded.rest_states


@pytest.mark.parametrize(
    ("option", "losses", "assumed", "bound"),
    [
        ("--radio=silent", None, "any number of messages,", "any number of losses"),
        ("--losses=1", None, "any number of messages,", "any number of losses"),
        ("--radio=detected:2 --no-reduction", 2, "at most 2 messages between", "2 lost messages"),
        ("--losses=1 --reading=custody=on", 1, "at most 1 message between", "1 lost message"),
    ],
)
def test_a_pass_states_its_bound_on_losses(option, losses, assumed, bound):
    words = f"check --protocol={REPAIR} --reading=acknowledged-links=on --brokers=1"
    words += f" --concurrent-moves=1 --kinds=subscribe {option}"
    done = commands.roamcheck(*words.split())
    text = " ".join(done.stdout.split())
    assert done.returncode == 0
    assert f"the radio loses {assumed}" in text
    assert f"1 concurrent move, {bound}" in text
    (scope,) = json.loads(commands.roamcheck(*words.split(), "--json=-").stdout)["scopes"]
    assert (scope["losses"], "lose" in scope["moves_fired"]) == (losses, True)


def publishing(change):
    """Return the repair, in which `change(broker, sends)` gives the sends for a publication."""

    def changed(i, z, m, rules):
        reaction = on_pub_of_publisher(i, z, m, rules)
        return reaction._replace(sends=change(i, reaction.sends))

    return variant(REPAIR, replace={on_pub_of_publisher: changed})


@pytest.mark.parametrize(
    ("protocol", "exit_code", "has_queues"),
    [
        (publishing(lambda i, sends: sends), 0, True),
        (publishing(lambda i, sends: ()), 1, True),
        (publishing(lambda i, sends: () if i.line("s1").unacknowledged else sends), 1, False),
    ],
)
def test_queues_and_frames_give_equal_verdicts(protocol, exit_code, has_queues):
    keywords = {"protocol": protocol, "brokers": 1, "kinds": ["client-move"], "concurrent_moves": 1}
    keywords |= {"reading": {"acknowledged-links": "on"}, "radio": "silent:1"}
    queues, frames = (api.check(reduce=reduce, **keywords) for reduce in (True, False))
    assert queues.exit_code == frames.exit_code == exit_code
    assert queues.traces.keys() == frames.traces.keys()
    assert queues.scopes[0].has_queues == has_queues
    assert "lose" in frames.scopes[0].fired


def test_a_property_that_reads_the_record_of_a_rest_needs_frames():
    def knows_few(subscriber: Subscriber):
        return len(subscriber.known_since_rest) < 9

    keywords = {"brokers": 1, "kinds": ["subscribe"], "reading": {"acknowledged-links": "on"}}
    (scope,) = api.check(protocol=variant(REPAIR, always=[knows_few]), **keywords).scopes
    assert scope.is_closed
    assert "reads `known_since_rest`" in scope.refuted[Reduction.QUEUES]


def test_the_fixture_takes_a_bound_on_losses(roamcheck):
    keywords = {"protocol": repeating(2), "concurrent_moves": 1, **SMALL}
    roamcheck(radio="silent:2", **keywords).violated("routing-converged")


@pytest.mark.parametrize(
    ("keywords", "losses"),
    [({}, {0}), ({"losses": 2}, {0}), ({"assumptions": {"radio": "silent"}}, {1, 3})],
)
def test_the_ladder_of_a_hunt_bounds_its_losses(keywords, losses):
    hunt = load_hunt(protocol=REPAIR, brokers="1-4", **keywords).hunt
    assert {scope.losses for scope in scopes_within(hunt)} == losses
