"""Fairness, bounded searches and vacuity of networks, in every engine."""

from dataclasses import dataclass, replace

import pytest

import roamcheck
from roamcheck import ALL, LATER, Inject, Network
from roamcheck.checker.engines import auto
from roamcheck.checker.engines.liveness import lasso
from support.sampling import search
from support.tables import sample


@pytest.fixture(params=["reference", "python", "compiled"])
def check(request, monkeypatch):
    if request.param == "compiled":
        monkeypatch.setattr(auto, "COMPILE_THRESHOLD", 0)
    engine = "reference" if request.param == "reference" else "tabled"
    return lambda network, **options: roamcheck.check(network, engine=engine, **options)


def automaton(edges, **options):
    """Return a network of one node whose timer follows `edges(state)`, from state 0."""

    @dataclass(frozen=True)
    class Automaton:
        state: int = 0

        def timers(self):
            return {"tick": 1} if edges(self.state) else {}

        def timeout(self, name):
            yield from map(Automaton, edges(self.state))

    return Network({"a": Automaton()}, **options)


def finished(a):
    return a.state == 1


def small(a):
    return a.state < 5


def negative(a):
    return a.state < 0


def test_timer_that_can_fire_forever_without_effect_violates_liveness(check):
    result = check(
        automaton(lambda n: [] if n else [0, 1], eventually_always=[finished], terminates=True)
    )
    result.assert_violated("finished", "rests", within=1)
    assert "finished is violated: it is false for a in a cycle" in str(result.traces["finished"])


def test_endless_messages_to_self_violate_termination(check):
    @dataclass(frozen=True)
    class Echo:
        def receive(self, sender, message):
            return self, [("a", message)]

    check(Network({"a": Echo()}, moves=[Inject("a", "job")], terminates=True)).assert_violated(
        "rests"
    )


@dataclass(frozen=True)
class Client:
    def start(self):
        return self, [("server", "request")]


@dataclass(frozen=True)
class RetryingClient(Client):
    def returned(self, to, message):
        return self, [(to, message)]


@dataclass(frozen=True)
class Server:
    up: bool = False
    served: bool = False

    def receive(self, sender, message):
        return replace(self, up=True) if message == "boot" else replace(self, served=self.up)


@dataclass(frozen=True)
class DutyCycled(Server):
    def timers(self):
        return {} if self.served else {"duty": 1}

    def timeout(self, name):
        return replace(self, up=not self.up)

    def receive(self, sender, message):
        return replace(self, served=True) if self.up else LATER


def served(server):
    return server.served


@pytest.mark.parametrize("duplicates", [0, 1, ALL])
@pytest.mark.parametrize("order", ["fifo", "any"])
@pytest.mark.parametrize("kind", ["eventually_always", "when_quiescent"])
def test_liveness_is_violated_if_progress_needs_a_duplicated_message(
    check, duplicates, order, kind
):
    nodes, moves = {"client": Client(), "server": Server()}, [Inject("server", "boot")]
    network = Network(nodes, moves=moves, order=order, duplicates=duplicates, **{kind: [served]})
    check(network).assert_violated("served")


@pytest.mark.parametrize("losses", [0, 1, ALL])
def test_allowing_message_loss_does_not_hide_a_liveness_violation(check, losses):
    nodes = {"client": RetryingClient(), "server": DutyCycled()}
    check(
        Network(nodes, losses=losses, return_lost=True, eventually_always=[served])
    ).assert_violated("served")


@pytest.mark.parametrize("order", ["fifo", "any"])
def test_message_that_is_retransmitted_forever_is_delivered(check, order):
    nodes = {"client": RetryingClient(), "server": Server(up=True)}
    network = Network(
        nodes,
        order=order,
        losses=ALL,
        return_lost=True,
        eventually_always=[served],
        terminates=True,
    )
    assert check(network).ok


def ring_with_shortcut():
    return automaton(lambda n: [(n + 1) % 20, *[1] * (n == 2)], terminates=True)


def test_termination_counterexample_is_the_shortest_lasso(check):
    result = check(ring_with_shortcut())["rests"]
    assert (result.trace.length, result.shortest) == (3, True)


def test_lasso_is_not_marked_shortest_when_minimization_hits_its_work_limit(check, monkeypatch):
    monkeypatch.setattr(lasso, "MAX_WORK", 1)
    result = check(ring_with_shortcut())["rests"]
    assert (result.trace.length, result.shortest) == (20, False)


@pytest.mark.parametrize("limit", sample([{"max_states": 30}, {"max_depth": 10}], rows=3))
def test_search_stopped_by_a_limit_checks_liveness_on_the_expanded_states(check, limit):
    cyclic = automaton(lambda n: [n + 1, *[1] * (n == 2)], eventually_always=[negative])
    check(cyclic, **limit).assert_violated("negative", within=3)
    acyclic = automaton(lambda n: [n + 1], eventually_always=[negative])
    assert check(acyclic, **limit)["negative"].status == "unknown"


def test_verdict_states_that_a_constraint_pruned_the_search(check):
    network = automaton(
        lambda n: [] if n == 1 else [1, n + 2], eventually_always=[finished], constraint=small
    )
    result = check(network)
    assert result.ok
    assert result["finished"].bounded
    assert "holds (bounded)" in str(result)
    assert any("leave constraint=small" in warning for warning in result.warnings)


def test_state_constraint_that_prunes_nothing_gives_no_warning(check):
    result = check(
        automaton(lambda n: [] if n else [1], eventually_always=[finished], constraint=small)
    )
    assert (result["finished"].bounded, [*result.warnings]) == (False, [])


def test_liveness_is_unknown_if_every_fair_execution_leaves_the_constraint(check):
    result = check(automaton(lambda n: [n + 1], eventually_always=[negative], constraint=small))
    assert result["negative"].status == "unknown"


def test_leads_to_premise_that_never_holds_gives_a_vacuity_warning(check):
    result = check(automaton(lambda n: [] if n else [1], leads_to=[(negative, finished)]))
    assert any("holds vacuously" in warning for warning in result.warnings)


def test_environment_action_that_never_happens_gives_a_warning(check):
    @dataclass(frozen=True)
    class Deaf:
        def receive(self, sender, message):
            return LATER

    result = check(Network({"a": Deaf()}, moves=[Inject("a", "go")], terminates=True))
    assert any("never happens" in warning for warning in result.warnings)


def test_idle_timer_does_not_hide_a_deadlock_from_at_rest(check):
    network = automaton({0: [1, 2], 1: [], 2: [2]}.get, when_quiescent=[finished])
    check(network).assert_violated("finished", within=1)
    search(network, strategy="random", examples=20).assert_violated("finished")
