"""The heartbeat overlay: state counts, known violations, and its nodes outside the checker."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from dataclasses import replace
from heapq import heappop, heappush
from itertools import count
from typing import Any

import pytest

from roamcheck import Result, check, load
from roamcheck.checker.papers.config import make_config
from roamcheck.checker.papers.enumeration.generator import enumerate_scenarios
from roamcheck.checker.papers.enumeration.space import (
    HEARTBEAT_KINDS,
    EnumerationBounds,
    ScenarioSize,
    to_scenario,
)
from roamcheck.checker.papers.proofs.induction import InductionResult
from roamcheck.checker.papers.proofs.next_hops import (
    CASES,
    NO_HOP_CYCLE,
    RANK_ORDER,
    RECEIVE_HEARTBEAT,
    induct,
)
from roamcheck.checker.papers.proofs.symbolic import Oracle
from roamcheck.checker.papers.scenario_files import bundled_scenarios, load_scenario
from roamcheck.checker.verdicts.verdict import Violated
from roamcheck.model.interface import Disabled, State, StepKind, fire
from roamcheck.model.papers.scenario import (
    Free,
    Heartbeats,
    Scenario,
    ScenarioError,
    ScenarioMove,
    ScenarioSubscriber,
    parse_scenario,
    to_toml,
)
from roamcheck.nodes.interface import Close, NodeState, Open
from roamcheck.spec.filters import parse_filter
from roamcheck.spec.heartbeats import Heartbeat, Member, Station, priority, spanning_tree
from roamcheck.spec.messages import Pub, Sub
from roamcheck.spec.pubsub import BrokerNode, family
from roamcheck.spec.readings import PRINTED

RING = "b1-b2 b2-b3 b1-b3"


def network(radio: str, hops: str, *moves: str, at: str = "", **heartbeats: int) -> Scenario:
    """Build a scenario from radio links ("b1-b2"), next hops ("b2>b1") and moves ("down b1-b2")."""
    pairs = tuple(tuple(pair.split("-")) for pair in radio.split())
    links = tuple(tuple(hop.split(">")) for hop in hops.split())
    changed = [(do, tuple(pair.split("-"))) for do, pair in (move.split() for move in moves)]
    brokers = sorted({b for pair in (*pairs, *(pair for _, pair in changed)) for b in pair})
    follow = {b for b, _ in links}
    return Scenario(
        name="overlay",
        brokers=tuple(brokers),
        leaders=tuple(b for b in brokers if b not in follow),
        links=links,
        overlay=Heartbeats(pairs, **heartbeats),
        filters=(("f1", parse_filter({"topic": "t"})),) if at else (),
        subscribers=(ScenarioSubscriber("s1", at, ("f1",)),) if at else (),
        moves=tuple(
            ScenarioMove(f"m{n}", f"link-{do}", after=(f"m{n - 1}",) if n else (), link=pair)
            for n, (do, pair) in enumerate(changed)
        ),
    )


def check_ideal(scenario: Scenario, protocol: str = "none", **readings: str) -> Result:
    """Check in the ideal world. By default, heartbeats are not echoed to their source."""
    chosen = {"broadcast": "all-but-source"}
    chosen |= {name.replace("_", "-"): value for name, value in readings.items()}
    return check(load(scenario, protocol=protocol, reading=chosen, world="ideal"))


def violated(result: Result) -> dict[str, int]:
    """Return the counterexample length of each violated property."""
    verdicts = result.verdicts.items()
    return {name: v.counterexample.length for name, v in verdicts if isinstance(v, Violated)}


# ---- the tree ------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("scenario", "first", "restless", "patient"),
    [
        (network("b1-b2", "b2>b1"), (3, 3, 2), {}, (3, 3, 2)),
        (network("b1-b2 b1-b3", "b2>b1 b3>b1"), (5, 6, 3), {}, (5, 6, 3)),
        (network("b1-b2", "b2>b1", "down b1-b2"), (12, 17, 7), {}, (12, 17, 7)),
        (network("", "", "up b1-b2"), (17, 26, 6), {}, (17, 26, 6)),
        (network(RING, "b2>b1 b3>b1"), (22, 32, 9), {"settles": 4}, (8, 10, 5)),
        (network(RING, "b2>b1 b3>b1", "down b1-b3"), (41, 77, 10), {"settles": 4}, (20, 31, 8)),
    ],
    ids=["two", "star", "cut", "joined", "ring", "ring, cut"],
)
def test_heartbeat_model_state_counts_match_an_independent_exploration(
    scenario: Scenario,
    first: tuple[int, int, int],
    restless: dict[str, int],
    patient: tuple[int, int, int],
) -> None:
    """Compare states, transitions and depth. A ring stabilizes only with patient brokers."""
    for next_hop, counts, violations in (("first", first, restless), ("patient", patient, {})):
        result = check_ideal(scenario, next_hop=next_hop)
        stats = result.stats
        assert (stats.states, stats.transitions, stats.depth) == counts
        assert violated(result) == violations


def test_bugs_injected_into_the_heartbeat_protocol_are_detected(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """One mutant never yields leadership; the other never changes its next hop."""
    takes, follows = Member.takes, Member.follows
    with monkeypatch.context() as patch:
        patch.setattr(
            Member,
            "takes",
            lambda i, beat, *rest: beat.leader == i.leader and takes(i, beat, *rest),
        )
        assert "one-leader" in violated(check_ideal(network("", "", "up b1-b2")))
    with monkeypatch.context() as patch:
        patch.setattr(Member, "follows", lambda i, beat, u: follows(i, beat, i.hop or u))
        lengths = violated(check_ideal(network(RING, "b2>b1 b3>b1", "down b1-b3")))
        assert "spanning-tree" in lengths


def test_delayed_heartbeat_of_a_lost_leader_creates_a_next_hop_cycle() -> None:
    scenario = network("b1-b2 b2-b3", "b2>b1 b3>b2", "down b1-b2", late=1)
    assert violated(check_ideal(scenario, broadcast="all")) == {"no-hop-cycle": 11}
    assert violated(check_ideal(scenario, broadcast="all", stale="refused")) == {}


def test_relative_and_absolute_heartbeat_rounds_reach_the_same_states() -> None:
    """Compare the model with a separate implementation, period by period."""
    for scenario in (
        network("b1-b2", "b2>b1", "down b1-b2"),
        network("b1-b2 b2-b3", "b2>b1 b3>b2", "down b1-b2", "up b1-b3"),
        network(RING, "b2>b1 b3>b2"),
        network(RING, "b2>b1 b3>b1", "down b1-b3"),
        network(RING, "b2>b1 b3>b2", misses=2),
        network("b2-b10 b1-b2", "b2>b1 b10>b2", "down b1-b2"),
    ):
        for next_hop in ("first", "patient"):
            aged, numbered = (
                by_age(scenario, next_hop),
                AbsoluteRounds(scenario, next_hop).periods(),
            )
            for _ in range(8):
                assert next(aged) == next(numbered)


def by_age(scenario: Scenario, next_hop: str) -> Iterator[set[Any]]:
    """Yield the model's states for each period."""
    chosen = {"next-hop": next_hop, "broadcast": "all-but-source"}
    model = make_config(scenario, protocol="none", reading=chosen, world="ideal").model()
    period_starts: set[State] = {*model.initial_states}
    while True:
        known, todo = set(period_starts), deque(period_starts)
        period_starts = set()
        while todo:
            state = todo.popleft()
            for step in model.steps:
                after = fire(model, step, state)
                if isinstance(after, Disabled):
                    continue
                if step.kind is StepKind.MAY:
                    period_starts.add(after)
                elif after not in known:
                    known.add(after)
                    todo.append(after)
        yield {
            (overlay.radio, overlay.members, overlay.air, overlay.half, len(budget.fired))  # type: ignore[attr-defined]
            for overlay, budget in known
        }


class AbsoluteRounds:
    """A separate implementation of the overlay, with unbounded round numbers."""

    def __init__(self, scenario: Scenario, next_hop: str) -> None:
        assert scenario.overlay is not None
        self.moves, self.misses = scenario.moves, scenario.overlay.misses
        self.patient = next_hop == "patient"
        hops = dict(scenario.links)

        def leader(b: str) -> str:
            return leader(hops[b]) if b in hops else b

        members = tuple(Member(b, leader(b), hops.get(b), 0) for b in scenario.brokers)  # type: ignore[arg-type]
        radio = frozenset(tuple(sorted(pair)) for pair in scenario.overlay.radio)
        self.start = (radio, members, frozenset[Any](), False, 0)

    def periods(self) -> Iterator[set[Any]]:
        """Yield the states of each period, converted to relative round numbers."""
        period_starts: set[Any] = {self.start}
        for now in count():
            known, todo = set(period_starts), deque(period_starts)
            period_starts = set()
            while todo:
                state = todo.popleft()
                for after in self.steps(state, now):
                    if after not in known:
                        known.add(after)
                        todo.append(after)
                radio, members, air, _, fired = state
                if not air and not any(self.must_lead(i, now) for i in members):
                    older = [replace(i, missed=i.missed + (i.hop is not None)) for i in members]
                    period_starts.add((radio, tuple(older), air, False, fired))
            yield {self.to_relative(state, now) for state in known}

    def must_lead(self, i: Member, now: int) -> bool:
        """Return whether the broker must begin a round or stand as leader."""
        return i.newest < now if i.hop is None else i.missed > self.misses

    def to_relative(self, state: Any, now: int) -> Any:
        """Convert a state to the model's representation."""
        radio, members, air, half, fired = state
        oldest = -self.misses - 2
        aged = tuple(replace(i, newest=max(i.newest - now, oldest), last=None) for i in members)
        beats = {
            channel: tuple(Heartbeat(who, n - now) for who, n in sent) for channel, sent in air
        }
        return tuple(sorted(radio)), aged, tuple(sorted(beats.items())), half, fired

    def steps(self, state: Any, now: int) -> Iterator[Any]:
        """Yield the successors within the current period."""
        radio, members, air, half, fired = state
        by_name, in_flight = {i.me: i for i in members}, dict(air)

        def hear(u: str, v: str) -> bool:
            return tuple(sorted((u, v))) in radio

        def successor(i: Member, beat: Heartbeat | None = None, source: str | None = None) -> Any:
            sent = dict(in_flight)
            for b in by_name if beat is not None else ():
                if b != source and hear(i.me, b):
                    sent[i.me, b] = (*sent.get((i.me, b), ()), beat)
            others = tuple(i if other.me == i.me else other for other in members)
            return radio, others, frozenset(sent.items()), half, fired

        held = 0
        for (u, v), (beat, *rest) in air:
            i = by_name[v]
            takes = i.takes(beat, now, self.misses, PRINTED)
            waits = self.patient and not half and takes and i.hop not in (None, u)
            if waits and hear(v, str(i.hop)) and i.missed <= self.misses:
                held += 1
                continue
            in_flight = dict(air) | {(u, v): tuple(rest)}
            in_flight = {channel: sent for channel, sent in in_flight.items() if sent}
            yield successor(i.follows(beat, u), beat, u) if takes else successor(i)  # type: ignore[arg-type]
        in_flight = dict(air)
        if air and held == len(air) and not any(self.must_lead(i, now) for i in members):
            yield radio, members, air, True, fired
        for i in members:
            if i.hop is None and i.newest < now:
                yield successor(i.begins(now), Heartbeat(i.me, now))
            elif i.hop is not None and i.missed > self.misses:
                yield successor(replace(i.stands(now), last=None))
        for move in self.moves[fired : fired + 1]:
            assert move.link is not None
            pair = tuple(sorted(move.link))
            new_radio = radio | {pair} if move.do == "link-up" else radio - {pair}
            if new_radio != radio:
                remaining = {
                    channel: sent for channel, sent in air if tuple(sorted(channel)) in new_radio
                }
                yield new_radio, members, frozenset(remaining.items()), half, fired + 1


def test_absence_of_next_hop_cycles_is_an_inductive_invariant(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The proof must fail for a mutant that accepts the same round twice."""

    def proof() -> InductionResult:
        induction = InductionResult()
        induct(PRINTED, Oracle(), lambda paths: None, induction)
        return induction

    original = proof()
    assert not original.counterexamples
    assert set(original.paths) == {reaction for reaction, _ in CASES}

    def twice(i: Member, beat: Heartbeat, *rest: Any) -> bool:
        return i.hop is not None and beat.round >= i.newest

    monkeypatch.setattr(Member, "takes", twice)
    assert (NO_HOP_CYCLE, RECEIVE_HEARTBEAT, RANK_ORDER) in proof().counterexamples


def test_scenario_enumeration_covers_all_radio_connectivity_graphs() -> None:
    """Expect every labelled tree (Cayley's formula) with every set of additional links."""
    for brokers in (2, 3, 4):
        others = brokers * (brokers - 1) // 2 - (brokers - 1)
        bounds = EnumerationBounds(
            (ScenarioSize(brokers, 1, 0, 0, 0, 0, 0),), HEARTBEAT_KINDS, heartbeats=True
        )
        candidates = {*enumerate_scenarios(bounds)}
        assert len(candidates) == brokers ** (brokers - 2) * 2**others
        for candidate in candidates:
            scenario = to_scenario(candidate)
            assert parse_scenario(to_toml(scenario), where="x") == scenario


@pytest.mark.parametrize(
    ("change", "message"),
    [
        (('"b2", "b3"], ["b1"', '"b2", "b9"], ["b1"'), "b9 is not a broker"),
        (('radio = [["b1", "b2"], ', "radio = ["), "b1 and b2 have a link"),
        (('leaders = ["b1"]', 'leaders = ["b2"]'), "make b1 the leader"),
        (('["b1"]\nlinks = [["b1", "b2"], ', '["b1", "b2"]\nlinks = ['), "but not by links"),
        (('kind = "heartbeat"', 'kind = "gossip"'), "abstract, heartbeat"),
        (('"heartbeat"', '"heartbeat"\nmisses = 0'), "must be at least 1"),
        (('do = "publish"\nevent = "e1"', 'do = "merge"\nbroker = "b3"\nto = "b1"'), "link-up"),
        (("[[moves]]", "[free]\nbroker-moves = 1\n\n[[moves]]"), "link-changes"),
    ],
)
def test_invalid_heartbeat_scenario_is_rejected(change: tuple[str, str], message: str) -> None:
    text = bundled_scenarios()["restless-ring"]
    assert change[0] in text
    with pytest.raises(ScenarioError, match=message):
        parse_scenario(text.replace(*change), where="x")


# ---- publish/subscribe on top --------------------------------------------------------------------


def test_ring_of_brokers_can_lose_a_subscribers_route_without_any_link_failure() -> None:
    still = network(RING, "b2>b1 b3>b2", at="b3")
    lost = {"routing-converged": 8, "no-routing-loop": 8, "hop-count-exact": 8}
    assert violated(check_ideal(still, "mft-pubsub")) == lost
    assert violated(check_ideal(still, "mft-pubsub", next_hop="patient")) == {}
    assert violated(check_ideal(still, "mft-pubsub-r")) == {}


def test_one_link_failure_in_a_ring_causes_a_routing_loop() -> None:
    cut = network(RING, "b2>b1 b3>b2", "down b1-b2", at="b3")
    lengths = violated(check_ideal(cut, "mft-pubsub", next_hop="patient"))
    assert lengths["no-routing-loop"] == 8
    assert violated(check_ideal(cut, "mft-pubsub-r", next_hop="patient")) == {}


def test_omitting_either_heartbeat_protocol_fix_causes_a_violation() -> None:
    """The fixes are the options old-link = numbered and short-break = migrates."""
    ring = network(RING, "b2>b1 b3>b1", at="b3")
    moves = (
        ScenarioMove("leaves", "detach", subscriber="s1"),
        ScenarioMove("comes", "attach", ("leaves",), subscriber="s1", to="b1"),
    )
    roaming = replace(ring, moves=moves)
    assert "arrow" in violated(check_ideal(roaming, "mft-pubsub-r", old_link="drains"))
    assert violated(check_ideal(roaming, "mft-pubsub-r", old_link="numbered")) == {}
    blinks = network("b1-b2", "b2>b1", "down b1-b2", "up b1-b2", at="b2")
    wish = ScenarioMove("wish", "subscribe", subscriber="s1", filter="f1")
    blinks = replace(
        blinks, subscribers=(ScenarioSubscriber("s1", "b2", ()),), moves=(wish, *blinks.moves)
    )
    for protocol in ("mft-pubsub", "mft-pubsub-r"):
        assert violated(check_ideal(blinks, protocol))["routing-converged"] == 4
        assert violated(check_ideal(blinks, protocol, short_break="migrates")) == {}


def test_radio_failure_drops_messages_between_former_neighbours() -> None:
    """b3 switches from b1 to b2, and then leaves the radio range of b1."""
    text = bundled_scenarios()["restless-ring"]
    text = text.replace('["b2", "b3"]]\n\n[over', '["b1", "b3"]]\n\n[over')
    text += 'old-link = "numbered"\n'
    text = text.replace("[readings]", CUT + "[readings]")
    result = check(load(parse_scenario(text, where="x"), protocol="modular", world="ideal"))
    assert violated(result)["delivered"] == 10


CUT = """[[moves]]
id = "cut"
do = "link-down"
link = ["b1", "b3"]
after = ["publish-e1"]

"""


def test_unscripted_crash_finds_the_same_violation_as_a_scripted_one() -> None:
    scripted = load_scenario("forgetful-broker")
    moves = tuple(replace(move, after=()) for move in scripted.moves if move.do != "crash")
    free = replace(scripted, moves=moves, free=Free(volatile_crashes=1))
    for scenario in (scripted, free):
        result = check(load(scenario, world="ideal"))
        assert violated(result) == {"no-hop-cycle": 8}


# ---- its nodes, outside the checker --------------------------------------------------------------


class RadioSimulation:
    """A discrete-event simulation of brokers on top of heartbeat stations."""

    def __init__(self, brokers: str, readings: Any) -> None:
        protocol_family = family("mft-pubsub-r", {"e": frozenset({"f"})}, ["s"], ["p"])  # type: ignore[dict-item,list-item]
        fresh = protocol_family.protocol.broker.fresh
        names = brokers.split()
        self.stations = {b: NodeState(isolated_station(b, readings), frozenset()) for b in names}
        self.brokers = {
            b: NodeState(BrokerNode(fresh(b, (), (), (), None), protocol_family), frozenset())
            for b in names
        }  # type: ignore[arg-type]
        self.heap: list[Any] = []
        self.order, self.clock, self.delivered = count(), 0.0, list[Any]()
        self.timers = {b: dict[str, float]() for b in names}
        for b in names:
            self.sync_timers(b)

    def schedule(self, seconds: float, what: str, *arguments: Any) -> None:
        heappush(self.heap, (self.clock + seconds, next(self.order), what, arguments))

    def sync_timers(self, b: str) -> None:
        """Schedule the station's new timers and drop those that it has cancelled."""
        timers = self.stations[b].node.timers()
        for name in timers.keys() - self.timers[b].keys():
            self.schedule(timers[name], "timeout", b, name)
        self.timers[b] = timers

    def run(self, seconds: float) -> None:
        end = self.clock + seconds
        while self.heap and self.heap[0][0] <= end:
            self.clock, _, what, (b, *rest) = heappop(self.heap)
            if what == "message":
                self.call_broker(b, "receive", *rest)
            elif what == "beat" and rest[0] in self.stations[b].links:
                if not self.call_station(b, "receive", *rest):
                    self.schedule(0.1, "beat", b, *rest)
            elif what == "timeout" and rest[0] in self.timers[b]:
                del self.timers[b][rest[0]]
                self.call_station(b, "timeout", *rest)
        self.clock = end

    def call_station(self, b: str, event: str, *arguments: Any) -> bool:
        old = self.stations[b].node.member
        outcomes = self.stations[b].react(b, event, *arguments)
        for self.stations[b], sends in outcomes:
            for send in sends:
                if isinstance(send, Close):
                    self.part(b, send.other)
                elif isinstance(send, Open):
                    self.join(b, send.other, old.hop or old.last)
                else:
                    self.schedule(0.01, "beat", send[0], b, send[1])
            self.sync_timers(b)
        return bool(outcomes)

    def join(self, b: str, other: str, instead_of: str | None) -> None:
        for one, two in ((b, other), (other, b)):
            self.brokers[one] = self.brokers[one].with_link(two)
        self.call_broker(other, "link_up", b)
        self.call_broker(b, "opened", other, instead_of)

    def part(self, b: str, other: str) -> None:
        for one, two in ((b, other), (other, b)):
            self.brokers[one] = self.brokers[one].without_link(two)
            self.call_broker(one, "link_down", two)

    def call_broker(self, b: str, event: str, *arguments: Any) -> None:
        ((self.brokers[b], sends),) = self.brokers[b].react(b, event, *arguments)
        for send in sends:
            if isinstance(send, tuple) and send[0] in self.brokers:
                self.schedule(0.01, "message", send[0], b, send[1])
            elif isinstance(send, tuple):
                self.delivered.append((b, *send))

    def set_radio_link(self, u: str, v: str, up: bool = True) -> None:
        for one, two in ((u, v), (v, u)):
            state = self.stations[one]
            self.stations[one] = state.with_link(two) if up else state.without_link(two)
            self.call_station(one, "link_up" if up else "link_down", two)


def isolated_station(b: str, readings: Any) -> Station:
    """Return a station that is its own leader and has not begun a round."""
    return Station(Member(b, b, None, -1), readings=readings)  # type: ignore[arg-type]


def test_node_rejects_stale_heartbeats_but_accepts_a_better_leader() -> None:
    """The long-time leader b2 yields to b1, loses it, and then gets a delayed heartbeat."""
    b2 = Station(Member("b2", "b2", None, 90), 1, PRINTED.with_values({"stale": "refused"}), 90)  # type: ignore[arg-type]
    b2, _ = b2.link_up("b1").receive("b1", Heartbeat("b1", 3))  # type: ignore[arg-type]
    assert b2.member.leader == "b1"
    for _ in range(4):
        b2, _ = b2.timeout("")
    assert b2.member.leader == "b2"
    assert b2.receive("b3", Heartbeat("b1", 4)) is None  # type: ignore[arg-type]
    assert b2.receive("b1", Heartbeat("b1", 9))[0].member.leader == "b1"  # type: ignore[arg-type]


@pytest.mark.parametrize("next_hop", ["first", "patient"])
def test_events_are_delivered_after_leader_failure_in_simulation(next_hop: str) -> None:
    """Four stations elect a leader, lose it, elect another and still deliver an event."""
    air = RadioSimulation("b1 b2 b3 b10", PRINTED.with_values({"next-hop": next_hop}))
    for u, v in (("b1", "b2"), ("b2", "b3"), ("b1", "b3"), ("b3", "b10")):
        air.set_radio_link(u, v)
    air.run(5)
    leaders = {b: state.node.member.leader for b, state in air.stations.items()}
    assert leaders == dict.fromkeys(air.stations, "b1")
    for client, b in (("s", "b10"), ("p", "b2")):
        air.brokers[b] = air.brokers[b].with_link(client)
        air.call_broker(b, "link_up", client)
    air.call_broker("b10", "receive", "s", Sub("f", "s", 1))  # type: ignore[arg-type]
    air.run(2)
    for other in ("b2", "b3"):
        air.set_radio_link("b1", other, up=False)
    air.run(8)
    leaders = {b: state.node.member.leader for b, state in air.stations.items()}
    assert leaders == {"b1": "b1", "b2": "b2", "b3": "b2", "b10": "b2"}
    assert min(leaders, key=priority) == "b1"
    air.call_broker("b2", "receive", "p", Pub("e"))  # type: ignore[arg-type]
    air.run(2)
    assert ("b10", "s", Pub("e")) in air.delivered  # type: ignore[arg-type]


@pytest.mark.parametrize("hop", [None, "b3", "b1"])
def test_a_dead_end_a_cycle_or_a_lost_link_is_no_spanning_tree(hop: Any) -> None:
    members = [Member("b3", "b1", "b2", 0), Member("b2", "b1", hop, 0), Member("b1", "b1", None, 0)]
    assert str(spanning_tree(members, [("b2", "b3")])).endswith("path = b3 → b2")
    assert (spanning_tree(members, [("b2", "b3"), ("b1", "b2")]) is None) == (hop == "b1")
