"""Probabilities of small networks and scenarios, against values that are derived in closed form."""

import asyncio
from dataclasses import dataclass, replace
from functools import partial
from math import expm1, log1p
from pathlib import Path

import pytest

from roamcheck import (
    ALL,
    LATER,
    Crash,
    Inject,
    LinkDown,
    Network,
    Node,
    Partition,
    Program,
    ResetTimer,
    RoamcheckError,
    check,
    load,
)
from roamcheck.checker.core.audit.lockstep import Lockstep
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.core.networks.review import NetworkReview
from roamcheck.checker.engines import reference
from roamcheck.checker.probability import search
from roamcheck.checker.probability.analysis import probability_of
from roamcheck.checker.probability.graph import LossGraph
from roamcheck.checker.probability.iteration import Bounds
from roamcheck.checker.support.options import EngineOptions
from roamcheck.checker.verdicts.audit_report import Disagreement
from support.commands import press_ctrl_c

EXAMPLE = Path(__file__).parents[3] / "examples" / "retransmission.py"
P = 0.1
Q = 1 - P
approx = partial(pytest.approx, rel=1e-6, abs=0)


def solve(target, loss=P, progress=None, **options):
    system = load(target) if isinstance(target, Network | str) else target
    (result,) = probability_of(system, [loss], EngineOptions(**options), progress)
    return result


def extremes(target, name, loss=P):
    found = solve(target, loss)[name]
    assert found.is_exact
    return found.min, found.max


@dataclass(frozen=True)
class Source:
    messages: tuple = (1,)
    back: tuple = ()

    def start(self):
        return self, [("sink", message) for message in self.messages]

    def returned(self, peer, message):
        return replace(self, back=(*self.back, message))


@dataclass(frozen=True)
class Sink:
    got: tuple = ()

    def receive(self, sender, message):
        return replace(self, got=(*self.got, message))


def gets_one(sink):
    return 1 in sink.got


def pipe(*messages, sink=Sink, **keywords):
    keywords.setdefault("when_quiescent", [gets_one])
    return Network({"source": Source(messages or (1,)), "sink": sink()}, **keywords)


# ---- bounded retransmission ----------------------------------------------------------------------

RATES = {("sender", "receiver"): 0.02, ("receiver", "sender"): 0.01}
FAILURE = 1 - (1 - (1 - 0.98 * 0.99) ** 3) ** 16


@dataclass(frozen=True)
class Sender:
    chunk: int = 0
    tried: int = 0
    limit: int = 3

    def start(self):
        return replace(self, tried=self.tried + 1), [("receiver", self.chunk)]

    def retry(self):
        return self.start() if self.tried != self.limit else replace(self, tried=-1)

    def receive(self, sender, message):
        following = replace(self, chunk=self.chunk + 1, tried=0)
        return following.start() if following.chunk < 16 else following


@dataclass(frozen=True)
class TimerSender(Sender):
    def timers(self):
        return {"receiver": 3} if self.tried > 0 else {}

    def timeout(self, name):
        return self.retry()

    def receive(self, sender, message):
        after = super().receive(sender, message)
        return (after[0], [*after[1], ResetTimer("receiver")]) if type(after) is tuple else after


@dataclass(frozen=True)
class ReturnSender(Sender):
    def returned(self, peer, message):
        return self.retry()


@dataclass(frozen=True)
class Echo:
    def receive(self, sender, message):
        return self, [(sender, message)]


def never_gives_up(sender):
    return sender.tried >= 0


def transfer(sender, **keywords):
    return Network({"sender": sender, "receiver": Echo()}, always=[never_gives_up], **keywords)


def test_the_example_fails_with_the_published_probability_unless_it_retries_forever():
    result = solve(load(EXAMPLE), RATES)
    assert f"{result['never_gives_up'].max:.4e}" == "4.2333e-04"
    assert result["never_gives_up"].min == approx(FAILURE)
    assert result.stats.complete
    assert not result.warnings
    unlimited = solve(load(EXAMPLE, params={"attempts": 0}), RATES)
    assert [each.max for each in unlimited.properties.values()] == [0, 0, 0]


@pytest.mark.parametrize("keywords", [{}, {"order": "any"}, {"latency": (1, 1)}], ids=str)
def test_retransmission_by_timers(keywords):
    network = transfer(TimerSender(), **keywords)
    assert extremes(network, never_gives_up, RATES) == approx((FAILURE, FAILURE))


def test_retransmission_of_returned_messages():
    network = transfer(ReturnSender(), return_lost=True)
    expected = -expm1(16 * log1p(-1e-18))
    found = extremes(network, never_gives_up, {("sender", "receiver"): 1e-6})
    assert found == approx((expected, expected))


# ---- one loss ------------------------------------------------------------------------------------


@pytest.mark.parametrize("order", ["fifo", "any"])
def test_each_message_is_lost_independently(order):
    assert extremes(pipe(2, 1, 3, order=order), gets_one) == approx((P, P))
    assert extremes(pipe(1, 2, 1, order=order), gets_one) == approx((P * P, P * P))


def test_the_scheduler_orders_messages_without_foreseeing_losses():
    def one_is_not_first(sink):
        return sink.got[:1] != (1,)

    network = pipe(1, 2, order="any", always=[one_is_not_first])
    assert extremes(network, one_is_not_first) == approx((P * Q, Q))


def test_the_scheduler_picks_a_handlers_outcome():
    class Picky(Node):
        got = ()

        def receive(self, sender, message):
            self.got = (self.choose([1, 2, 3]),)

    assert extremes(pipe(sink=Picky), gets_one) == approx((P, 1))


@pytest.mark.parametrize("order", ["fifo", "any"])
def test_a_duplicate_is_lost_independently(order):
    assert extremes(pipe(duplicates=2, order=order), gets_one) == approx((P**3, P))
    unlimited = pipe(1, 1, duplicates=ALL, order=order, sink=LatestOnly)
    assert extremes(unlimited, gets_one) == approx((0, P * P))


@dataclass(frozen=True)
class LatestOnly(Sink):
    def receive(self, sender, message):
        return replace(self, got=(message,))


@dataclass(frozen=True)
class WaitsForTwo(Sink):
    def receive(self, sender, message):
        return LATER if message == 1 and 2 not in self.got else super().receive(sender, message)


@dataclass(frozen=True)
class Mute:
    """Sends like `Source`, but has no `returned`."""

    messages: tuple = (1, 2)

    def start(self):
        return self, [("sink", message) for message in self.messages]


@dataclass(frozen=True)
class Impatient(Mute):
    has_given_up: bool = False

    def timers(self):
        return {} if self.has_given_up else {"sink": 1}

    def timeout(self, name):
        return replace(self, has_given_up=True)


def waiting(source, **keywords):
    keywords.setdefault("when_quiescent", [gets_one])
    return Network({"source": source, "sink": WaitsForTwo()}, **keywords)


def is_drained(net):
    return not net.in_flight


@pytest.mark.parametrize(
    ("network", "effect"),
    [
        (waiting(Mute()), "unblock the next message"),
        (waiting(Mute(), latency=(1, 2)), "unblock the next message"),
        (waiting(Impatient(), order="any"), "let a timer of source fire"),
        (waiting(Source(), return_lost=True), "change what source.returned gets"),
        (waiting(Source(), disconnects=1), "change what source.returned gets"),
        (waiting(Mute((1,)), when_quiescent=[is_drained]), "change net.in_flight"),
    ],
)
def test_a_deferred_message_is_refused_if_its_loss_would_show(network, effect):
    with pytest.raises(RoamcheckError, match=f"from source that sink defers.*{effect}"):
        solve(network)
    assert solve(network, {("source", "sink"): 0}).stats.complete


@pytest.mark.parametrize(("source", "latency"), [(Mute, None), (Impatient, (1, 2))])
def test_a_deferred_message_risks_loss_once(source, latency):
    network = waiting(source(), order="any", latency=latency)
    assert extremes(network, gets_one) == approx((1 - Q * Q, 1 - Q * Q))
    assert not solve(network).warnings


def test_a_deferred_message_may_wait_alone_on_a_fifo_channel():
    def got_one(net):
        return 1 in net.nodes["sink"].got

    network = waiting(
        Mute((1,)), moves=[Inject("sink", 2)], when_quiescent=[], eventually_always=[got_one]
    )
    assert extremes(network, got_one) == approx((P, P))


def test_a_message_is_lost_on_arrival_and_the_result_says_so():
    def returns_in_order(source):
        return source.back != (2, 1)

    network = pipe(1, 2, return_lost=True, losses=2, always=[returns_in_order])
    assert check(network)[returns_in_order].failed  # it can lose the second message first
    result = solve(network)
    assert result[returns_in_order].max == 0
    assert "messages are lost independently, on arrival" in result.assumptions


def test_a_message_in_flight_at_a_disconnect_is_returned_and_never_lost():
    def is_accounted_for(source, sink):
        return bool(source.back or sink.got)

    network = pipe(moves=[LinkDown("source", "sink")], when_quiescent=[is_accounted_for])
    assert extremes(network, is_accounted_for) == approx((0, P))


def test_a_monitor_sees_only_the_messages_that_arrive():
    class Monitor(Node):
        count = 0

        def arrived(self, sender, receiver, message):
            self.count += 1

    def sees_both(monitor):
        return monitor.count == 2

    nodes = {"source": Source((1, 2)), "sink": Sink(), "monitor": Monitor()}
    network = Network(nodes, when_quiescent=[sees_both])
    assert extremes(network, sees_both) == approx((1 - Q * Q, 1 - Q * Q))


class Datagrams(Program, asyncio.DatagramProtocol):
    got = ()

    def datagram_received(self, data, address):
        self.got += (data[0],)

    async def main(self):
        loop = asyncio.get_running_loop()
        transport, _ = await loop.create_datagram_endpoint(lambda: self, ("0.0.0.0", 9))
        for _ in range(2 * (self.name == "source")):
            transport.sendto(bytes([1]), ("sink", 9))


def test_datagrams_of_programs_can_be_lost():
    network = Network({"source": Datagrams(), "sink": Datagrams()}, when_quiescent=[gets_one])
    assert extremes(network, gets_one)[0] == approx(P * P)


def test_other_faults_are_the_schedulers():
    for fault in (Partition("source", "sink"), Crash("sink")):
        assert extremes(pipe(may=[fault]), gets_one) == approx((P, 1))
    assert extremes(pipe(disconnects=1), gets_one) == approx((P, 1))


def test_synchronous_links_lose_nothing():
    result = solve(pipe(synchronous=[("source", "sink")]))
    assert result[gets_one].max == 0
    assert result.warnings == ("no message could be lost",)


def test_a_rate_without_effect_gets_a_warning():
    alone = Network({"sink": Sink()}, when_quiescent=[gets_one])
    assert "no message could be lost" in solve(alone).warnings
    assert [each.code for each in solve(alone, 0).warnings] == ["idle-network"]
    loss = {"source": P, ("sink", "sink"): P, ("sink", "source"): 0}
    assert solve(pipe(), loss).warnings == ("no message of sink→sink could be lost",)


def test_the_scheduler_picks_the_initial_state():
    starts = [{"source": Source(sent), "sink": Sink()} for sent in ((1,), (1, 1))]
    assert extremes(Network(starts, when_quiescent=[gets_one]), gets_one) == approx((P * P, P))


@pytest.mark.parametrize(
    ("loss", "rate"),
    [
        (0, 0),
        (1, 1),
        ({}, 0),
        ({"sink": 0.2}, 0.2),
        ({"source": 0.3, "sink": 0.2}, 0.3),
        ({"sink": 0.2, ("source", "sink"): 0.05}, 0.05),
        ({"sink": 0.2, ("source", "sink"): 0}, 0),
    ],
    ids=str,
)
def test_the_rates_replace_the_budget(loss, rate):
    assert extremes(pipe(losses=1), gets_one, loss) == approx((rate, rate))


def test_one_search_serves_all_rates():
    results = probability_of(load(pipe(1, 1)), [0, 0.5, {"sink": 1e-9}, 1])
    assert [result[gets_one].max for result in results] == approx([0, 0.25, 1e-18, 1])


# ---- properties and fairness ---------------------------------------------------------------------


@dataclass(frozen=True)
class Polling(Sink):
    """Its timer keeps firing, so no execution ends."""

    def timers(self):
        return {"poll": 1}

    def timeout(self, name):
        return self


def gets_nothing(sink):
    return not sink.got


def test_no_scheduler_starves_a_delivery():
    network = pipe(
        sink=Polling, always=[gets_nothing], eventually_always=[gets_one], terminates=True
    )
    assert extremes(network, gets_nothing) == approx((Q, Q))
    assert extremes(network, "terminates") == (1, 1)
    assert extremes(replace(network, when_quiescent=[]), gets_one) == approx((P, P))


def test_listed_moves_happen_and_optional_ones_need_not():
    move = Inject("sink", 2)
    for sink in (Sink, Polling):
        network = pipe(sink=sink, always=[gets_nothing])
        assert extremes(replace(network, moves=[move]), gets_nothing) == (1, 1)
        optional = replace(network, may=[move], at_most=1)
        assert extremes(optional, gets_nothing) == approx((Q, 1))


def test_a_timer_that_is_restarted_forever_need_not_fire():
    class Watchdog(Node):
        has_barked = False

        def start(self):
            self.timeout("feed")

        def timeout(self, name):
            self.has_barked |= name == "bark"
            self.set_timer("feed", 1)
            self.set_timer("bark", 5)

    def is_quiet(dog):
        return not dog.has_barked

    assert extremes(Network({"dog": Watchdog()}, always=[is_quiet]), is_quiet) == (0, 1)


def test_every_step():
    def no_jump(before: LatestOnly, after: LatestOnly):
        return sum(after.got) - sum(before.got) < 2

    network = pipe(1, 2, sink=LatestOnly, every_step=[no_jump])
    assert extremes(network, no_jump) == approx((P * Q, P * Q))


@pytest.mark.parametrize("sink", [Sink, Polling])
def test_leads_to_remembers_a_premise_that_no_longer_holds(sink):
    class Forgetful(sink):
        def receive(self, sender, message):
            return replace(self, got=(message,))

    def gets_three(sink):
        return 3 in sink.got

    network = pipe(1, 2, 3, sink=dataclass(frozen=True)(Forgetful), when_quiescent=[])
    result = solve(replace(network, leads_to=[(gets_one, gets_three)]))
    (found,) = result.properties.values()
    assert (found.min, found.max) == approx((Q * P, Q * P))


class Fragile(Node):
    got = ()

    def receive(self, sender, message):
        assert message == 1 or self.got or self.choose([False, True]), "out of order"
        self.got += (message,)


@dataclass(frozen=True)
class FrozenFragile(Sink):
    def receive(self, sender, message):
        assert message == 1 or self.got, "out of order"
        return super().receive(sender, message)


@pytest.mark.parametrize(("sink", "least"), [(Fragile, 0), (FrozenFragile, P * Q)])
def test_an_exception_is_a_violation_and_leaves_the_other_properties_open(sink, least):
    result = solve(pipe(1, 2, sink=sink))
    raises = result.properties["no_exception"]
    assert (raises.min, raises.max) == approx((least, P * Q))
    assert (result[gets_one].min, result[gets_one].max) == approx((P * P, P))
    assert not result[gets_one].is_exact
    assert any("out of order" in warning for warning in result.warnings)


def test_an_exception_in_timers_is_no_disagreement_of_the_audit():
    class Broken(Polling):
        def timers(self):
            assert not self.got
            return {}

    result = solve(pipe(sink=dataclass(frozen=True)(Broken)))
    assert (result.no_exception.min, result.no_exception.max) == approx((Q, Q))


def test_goals_are_skipped_and_cannot_be_selected():
    network = pipe(sometimes=[gets_nothing])
    result = solve(network)
    assert [*result.properties] == ["gets_one"]
    assert [*result.skipped] == ["gets_nothing"]
    assert result["no_exception"].max == 0
    with pytest.raises(RoamcheckError, match="gets_nothing has no probability"):
        solve(load(network).select(["gets_nothing"]))


# ---- bounds --------------------------------------------------------------------------------------


def test_a_model_that_counts_its_retries_ends_by_itself():
    def is_quick(sender):
        return sender.tried < 4

    network = replace(transfer(TimerSender(chunk=15, limit=0)), always=[is_quick])
    result = solve(network, {("sender", "receiver"): P})
    assert not result.stats.complete
    assert "unlikely" in result.stats.stopped
    assert result[is_quick].is_exact
    assert result[is_quick].max == approx(P**3)


def test_a_property_that_restarts_the_search_does_so_before_the_first_loss(monkeypatch):
    searches = []
    original = search.LossSearch.prepare

    def prepare(self, losses):
        searches.append(self)
        original(self, losses)

    monkeypatch.setattr(search.LossSearch, "prepare", prepare)
    # A property that may see the order of a dict then asks for a restart at its first call.
    monkeypatch.setattr("roamcheck.model.classes.net_orders.MAX_EVALUATIONS", 0)

    def is_done(net):
        return not vars(net.nodes["s0"])["left"]

    network = load(Path(__file__).with_name("transfers.py")).network
    solve(replace(network, eventually_always=[is_done]))
    assert [each.layer > 0 for each in searches] == [False, True]


def test_a_probability_of_zero_ends_the_search_before_floats_underflow():
    network = transfer(TimerSender(chunk=15, limit=0))
    result = solve(network, {("sender", "receiver"): 1e-9}, max_states=1000)
    assert "unlikely" in result.stats.stopped
    assert result[never_gives_up].max < 1e-250


@pytest.mark.parametrize("limit", [{"max_states": 9}, {"max_depth": 5}, {"max_memory": 9000}])
def test_a_limit_leaves_bounds_and_is_named(limit):
    result = solve(transfer(TimerSender(chunk=14)), **limit)
    exact = 1 - (1 - (1 - Q * Q) ** 3) ** 2
    found = result[never_gives_up]
    assert found.min <= exact <= found.max < 1
    assert not found.is_exact
    assert not result.stats.complete
    assert "limit" in result.stats.stopped


def test_a_constraint_counts_as_unexplored():
    def first_try(sender):
        return sender.tried < 2

    result = solve(transfer(TimerSender(chunk=15), constraint=first_try))
    assert result[never_gives_up].max_bounds == approx((0, 1 - Q * Q))
    assert result.stats.bounds == "constraint=first_try"


def test_an_interrupt_leaves_bounds(monkeypatch):
    def interrupt(progress):
        if progress.states > 100:
            raise KeyboardInterrupt

    monkeypatch.setattr(reference, "PROGRESS_INTERVAL", 0)
    result = solve(transfer(TimerSender()), RATES, interrupt)
    assert result.stats.interrupted
    assert result[never_gives_up].min <= FAILURE <= result[never_gives_up].max < 0.1


@pytest.mark.parametrize(
    ("owner", "method"),
    [
        (NetworkBuilder, "build"),
        (LossGraph, "decision_process"),
        (Bounds, "iterate"),
        (Lockstep, "execute"),
        (NetworkReview, "warnings"),
        (NetworkBuilder, "verify"),
        (NetworkBuilder, "discard_model"),
    ],
)
def test_ctrl_c_at_any_time_gives_what_the_search_has_found(owner, method, monkeypatch):
    original = getattr(owner, method)

    def press_ctrl_c_once(*arguments):
        monkeypatch.setattr(owner, method, original)
        press_ctrl_c()
        return original(*arguments)

    monkeypatch.setattr(owner, method, press_ctrl_c_once)
    result = solve(pipe(1, 1))
    assert result.stats.interrupted
    # The graph is first analysed when only the executions without a loss are known.
    expected = {"build": (0, 1), "decision_process": (0, 1 - Q * Q)}.get(method, (P * P, P * P))
    assert (result[gets_one].min, result[gets_one].max) == approx(expected)


class Rally(Node):
    """Serves until the return is lost, or two serves in a row are."""

    missed = 0

    def start(self):
        self.send("receiver", "ball")

    def receive(self, sender, message):
        self.missed = 0
        self.start()

    def returned(self, peer, message):
        self.missed += 1
        if self.missed < 2:
            self.start()


def rally():
    def keeps_the_ball(sender):
        return sender.missed < 2

    nodes = {"sender": Rally(), "receiver": Echo()}
    return Network(nodes, return_lost=True, always=[keeps_the_ball])


def test_a_slow_solver_reports_progress_and_can_be_interrupted(monkeypatch):
    tasks = []

    def interrupt_the_second_report(progress):
        tasks.append(progress.task)
        if str(progress.task).startswith("solving") and tasks.count(progress.task) == 2:
            raise KeyboardInterrupt

    monkeypatch.setattr(reference, "PROGRESS_INTERVAL", 0)
    loss = {("sender", "receiver"): 1e-4, ("receiver", "sender"): 1e-8}
    assert extremes(rally(), "keeps_the_ball", loss) == approx((0.5, 0.5))
    result = solve(rally(), loss, interrupt_the_second_report)
    assert "solving keeps_the_ball at loss sender→receiver=0.0001, receiver→sender=1e-8" in tasks
    assert result.stats.interrupted
    found = result["keeps_the_ball"]
    assert 0 < found.min < 0.5 < found.max < 1


def test_nothing_is_known_if_the_audit_disagrees(monkeypatch):
    monkeypatch.setattr(Lockstep, "run", lambda *_: Disagreement((), "sink", "1", "2"))
    result = solve(pipe(), 0)
    assert (result[gets_one].min, result[gets_one].max) == (0, 1)
    assert "audit disagrees" in result.warnings[0]


# ---- scenarios -----------------------------------------------------------------------------------


def migration(**keywords):
    return load("broker-migration-publish", protocol="mft-pubsub-r", **keywords)


def test_a_scenario_loses_events_unless_its_links_are_acknowledged():
    found = extremes(migration(), "delivered", 0.01)
    assert found == pytest.approx((3.901e-2, 7.669e-2), rel=1e-3)
    acknowledged = migration(world="ideal", reading={"acknowledged-links": "on"})
    result = solve(acknowledged, {("b1", "b2"): 0.01})
    assert not result.warnings
    assert result.stats.complete
    assert result["eventual-delivery"].max == 0


# ---- refusals ------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "loss",
    [-0.1, 1.5, float("nan"), True, "0.1", None, {"sink": 2}, {3: P}, {"nobody": P}],
    ids=repr,
)
def test_a_bad_loss_is_refused(loss):
    for system in (load(pipe()), migration()):
        with pytest.raises(RoamcheckError, match=r"\bloss: "):
            probability_of(system, [P, loss])


@pytest.mark.parametrize(
    ("key", "error"),
    [("idle", "loss: idle has no link"), (("idle", "sink"), r"loss\[.*never linked")],
)
def test_an_error_about_a_key_names_the_argument_that_has_it(key, error):
    class Idle(Node):
        pass

    with pytest.raises(RoamcheckError, match=error):
        solve(Network({"sink": Sink(), "idle": Idle()}, links=[]), {key: P})


def test_tcp_is_refused_by_name():
    with pytest.raises(RoamcheckError, match='transport="tcp"'):
        solve(pipe(transport="tcp"))


def test_a_heartbeat_overlay_is_refused_by_name():
    with pytest.raises(RoamcheckError, match="heartbeat overlay"):
        solve("late-heartbeat")


def test_options_without_effect_are_refused():
    with pytest.raises(RoamcheckError, match="takes no first"):
        solve(pipe(), first=True)
