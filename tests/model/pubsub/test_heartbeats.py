"""The overlay by messages: its fixed points, what goes wrong on it, and its nodes on their own."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from dataclasses import replace
from heapq import heappop, heappush
from itertools import count
from typing import Any

import pytest

from roamcheck import Result, check, load
from roamcheck.checker.pubsub.config import make_config
from roamcheck.checker.pubsub.enumeration.generator import enumerate_scenarios
from roamcheck.checker.pubsub.enumeration.space import HEARTBEAT_KINDS, Bounds, Size, to_scenario
from roamcheck.checker.pubsub.proofs.induction import InductionResult
from roamcheck.checker.pubsub.proofs.next_hops import (
    CASES,
    NO_HOP_CYCLE,
    RANK_ORDER,
    RECEIVE_HEARTBEAT,
    induct,
)
from roamcheck.checker.pubsub.proofs.symbolic import Oracle
from roamcheck.checker.pubsub.scenario_files import bundled_scenarios, load_scenario
from roamcheck.checker.verdict import Violated
from roamcheck.model.interface import Disabled, State, StepKind, fire
from roamcheck.model.scenario import (
    Free,
    Heartbeats,
    Move,
    Scenario,
    ScenarioError,
    Subscriber,
    parse_scenario,
    to_toml,
)
from roamcheck.spec.filters import parse_filter
from roamcheck.spec.heartbeats import Heartbeat, Member, Station, priority
from roamcheck.spec.messages import Pub, Sub
from roamcheck.spec.node import Close, Open, Place
from roamcheck.spec.pubsub import BrokerNode, family
from roamcheck.spec.readings import PRINTED

RING = "b1-b2 b2-b3 b1-b3"


def network(radio: str, hops: str, *moves: str, at: str = "", **heartbeats: int) -> Scenario:
    """Who hears whom, as "b1-b2"; who follows whom, as "b2>b1"; and moves, as "down b1-b2"."""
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
        subscribers=(Subscriber("s1", at, ("f1",)),) if at else (),
        moves=tuple(
            Move(f"m{n}", f"link-{do}", after=(f"m{n - 1}",) if n else (), link=pair)
            for n, (do, pair) in enumerate(changed)
        ),
    )


def asked(scenario: Scenario, protocol: str = "none", **readings: str) -> Result:
    """On an ideal network, where a heartbeat does not go back to whom it came from."""
    chosen = {"broadcast": "all-but-source"}
    chosen |= {name.replace("_", "-"): value for name, value in readings.items()}
    return check(load(scenario, protocol=protocol, reading=chosen, world="ideal"))


def violated(found: Result) -> dict[str, int]:
    """The breaches, with their lengths."""
    verdicts = found.verdicts.items()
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
def test_what_an_independent_exploration_found(
    scenario: Scenario,
    first: tuple[int, int, int],
    restless: dict[str, int],
    patient: tuple[int, int, int],
) -> None:
    """States, transitions and depth; in a ring the tree is never at rest unless brokers wait."""
    for next_hop, counts, breaches in (("first", first, restless), ("patient", patient, {})):
        found = asked(scenario, next_hop=next_hop)
        of = found.stats
        assert (of.states, of.transitions, of.depth) == counts
        assert violated(found) == breaches


def test_planted_faults_are_found(monkeypatch: pytest.MonkeyPatch) -> None:
    """No leader yields; or brokers keep their next hop, whomever they hear."""
    takes, follows = Member.takes, Member.follows
    with monkeypatch.context() as patch:
        patch.setattr(
            Member,
            "takes",
            lambda i, beat, *rest: beat.leader == i.leader and takes(i, beat, *rest),
        )
        assert "one-leader" in violated(asked(network("", "", "up b1-b2")))
    with monkeypatch.context() as patch:
        patch.setattr(Member, "follows", lambda i, beat, u: follows(i, beat, i.hop or u))
        found = violated(asked(network(RING, "b2>b1 b3>b1", "down b1-b3")))
        assert "spanning-tree" in found


def test_a_leader_that_is_gone_comes_back_by_a_heartbeat_that_is_heard_late() -> None:
    scenario = network("b1-b2 b2-b3", "b2>b1 b3>b2", "down b1-b2", late=1)
    assert violated(asked(scenario, broadcast="all")) == {"no-hop-cycle": 11}
    assert violated(asked(scenario, broadcast="all", stale="refused")) == {}


def test_heartbeats_with_ages_and_with_numbers_reach_the_same_states() -> None:
    """Period by period: the checker knows how old a round is, and these brokers its number."""
    for scenario in (
        network("b1-b2", "b2>b1", "down b1-b2"),
        network("b1-b2 b2-b3", "b2>b1 b3>b2", "down b1-b2", "up b1-b3"),
        network(RING, "b2>b1 b3>b2"),
        network(RING, "b2>b1 b3>b1", "down b1-b3"),
        network(RING, "b2>b1 b3>b2", misses=2),
        network("b2-b10 b1-b2", "b2>b1 b10>b2", "down b1-b2"),
    ):
        for next_hop in ("first", "patient"):
            aged, numbered = by_age(scenario, next_hop), Numbered(scenario, next_hop).periods()
            for _ in range(8):
                assert next(aged) == next(numbered)


def by_age(scenario: Scenario, next_hop: str) -> Iterator[set[Any]]:
    """The states of each period, as the checker has them."""
    chosen = {"next-hop": next_hop, "broadcast": "all-but-source"}
    model = make_config(scenario, protocol="none", reading=chosen, world="ideal").model()
    begins: set[State] = {*model.initial_states}
    while True:
        known, todo = set(begins), deque(begins)
        begins = set()
        while todo:
            state = todo.popleft()
            for step in model.steps:
                after = fire(model, step, state)
                if isinstance(after, Disabled):
                    continue
                if step.kind is StepKind.MAY:
                    begins.add(after)
                elif after not in known:
                    known.add(after)
                    todo.append(after)
        yield {
            (o.radio, o.members, o.air, o.half, len(left.fired))  # type: ignore[attr-defined]
            for o, left in known
        }


class Numbered:
    """The same overlay, whose rounds have numbers that grow for ever."""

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
        """The states of each, with ages for numbers."""
        begins: set[Any] = {self.start}
        for now in count():
            known, todo = set(begins), deque(begins)
            begins = set()
            while todo:
                state = todo.popleft()
                for after in self.steps(state, now):
                    if after not in known:
                        known.add(after)
                        todo.append(after)
                radio, members, air, _, fired = state
                if not air and not any(self.owes(i, now) for i in members):
                    older = [replace(i, missed=i.missed + (i.hop is not None)) for i in members]
                    begins.add((radio, tuple(older), air, False, fired))
            yield {self.aged(state, now) for state in known}

    def owes(self, i: Member, now: int) -> bool:
        """It leads and has yet to begin a round, or has missed too many."""
        return i.newest < now if i.hop is None else i.missed > self.misses

    def aged(self, state: Any, now: int) -> Any:
        """As the checker would have it."""
        radio, members, air, half, fired = state
        oldest = -self.misses - 2
        aged = tuple(replace(i, newest=max(i.newest - now, oldest), last=None) for i in members)
        beats = {way: tuple(Heartbeat(who, n - now) for who, n in sent) for way, sent in air}
        return tuple(sorted(radio)), aged, tuple(sorted(beats.items())), half, fired

    def steps(self, state: Any, now: int) -> Iterator[Any]:
        """All but the next period."""
        radio, members, air, half, fired = state
        at, flying = {i.me: i for i in members}, dict(air)

        def hear(u: str, v: str) -> bool:
            return tuple(sorted((u, v))) in radio

        def then(i: Member, beat: Heartbeat | None = None, source: str | None = None) -> Any:
            sent = dict(flying)
            for b in at if beat is not None else ():
                if b != source and hear(i.me, b):
                    sent[i.me, b] = (*sent.get((i.me, b), ()), beat)
            others = tuple(i if other.me == i.me else other for other in members)
            return radio, others, frozenset(sent.items()), half, fired

        held = 0
        for (u, v), (beat, *rest) in air:
            i = at[v]
            takes = i.takes(beat, now, self.misses, PRINTED)
            waits = self.patient and not half and takes and i.hop not in (None, u)
            if waits and hear(v, str(i.hop)) and i.missed <= self.misses:
                held += 1
                continue
            flying = dict(air) | {(u, v): tuple(rest)}
            flying = {way: sent for way, sent in flying.items() if sent}
            yield then(i.follows(beat, u), beat, u) if takes else then(i)  # type: ignore[arg-type]
        flying = dict(air)
        if air and held == len(air) and not any(self.owes(i, now) for i in members):
            yield radio, members, air, True, fired
        for i in members:
            if i.hop is None and i.newest < now:
                yield then(i.begins(now), Heartbeat(i.me, now))
            elif i.hop is not None and i.missed > self.misses:
                yield then(replace(i.stands(now), last=None))
        for move in self.moves[fired : fired + 1]:
            assert move.link is not None
            pair = tuple(sorted(move.link))
            there = radio | {pair} if move.do == "link-up" else radio - {pair}
            if there != radio:
                left = {way: sent for way, sent in air if tuple(sorted(way)) in there}
                yield there, members, frozenset(left.items()), half, fired + 1


def test_next_hops_never_lead_round_for_any_number_of_brokers(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """By induction; not if a broker takes a round twice, or leads as soon as it has missed one."""

    def proof() -> InductionResult:
        found = InductionResult()
        induct(PRINTED, Oracle(), lambda paths: None, found)
        return found

    kept = proof()
    assert not kept.counterexamples
    assert set(kept.paths) == {reaction for reaction, _ in CASES}

    def twice(i: Member, beat: Heartbeat, *rest: Any) -> bool:
        return i.hop is not None and beat.round >= i.newest

    monkeypatch.setattr(Member, "takes", twice)
    assert (NO_HOP_CYCLE, RECEIVE_HEARTBEAT, RANK_ORDER) in proof().counterexamples


def test_all_networks_of_brokers_that_hear_each_other_are_enumerated() -> None:
    """Cayley's trees, each in all graphs that have its links."""
    for brokers in (2, 3, 4):
        others = brokers * (brokers - 1) // 2 - (brokers - 1)
        bounds = Bounds((Size(brokers, 1, 0, 0, 0, 0, 0),), HEARTBEAT_KINDS, heartbeats=True)
        found = {*enumerate_scenarios(bounds)}
        assert len(found) == brokers ** (brokers - 2) * 2**others
        for one in found:
            scenario = to_scenario(one)
            assert parse_scenario(to_toml(scenario), where="x") == scenario


@pytest.mark.parametrize(
    ("change", "said"),
    [
        (('"b2", "b3"], ["b1"', '"b2", "b9"], ["b1"'), "b9 is no broker"),
        (('radio = [["b1", "b2"], ', "radio = ["), "b1 and b2 have a link"),
        (('leaders = ["b1"]', 'leaders = ["b2"]'), "b1 leads"),
        (('["b1"]\nlinks = [["b1", "b2"], ', '["b1", "b2"]\nlinks = ['), "no links lead there"),
        (('kind = "heartbeat"', 'kind = "gossip"'), "abstract, heartbeat"),
        (('"heartbeat"', '"heartbeat"\nmisses = 0'), "one round at least"),
        (('do = "publish"\nevent = "e1"', 'do = "merge"\nbroker = "b3"\nto = "b1"'), "link-up"),
        (("[[moves]]", "[free]\nbroker-moves = 1\n\n[[moves]]"), "link-changes"),
    ],
)
def test_what_makes_no_sense_on_such_an_overlay_is_refused(
    change: tuple[str, str], said: str
) -> None:
    text = bundled_scenarios()["restless-ring"]
    assert change[0] in text
    with pytest.raises(ScenarioError, match=said):
        parse_scenario(text.replace(*change), where="x")


# ---- publish/subscribe on top --------------------------------------------------------------------


def test_a_subscriber_is_lost_though_nothing_moves() -> None:
    still = network(RING, "b2>b1 b3>b2", at="b3")
    lost = {"routing-converged": 8, "no-routing-loop": 8, "hop-count-exact": 8}
    assert violated(asked(still, "mft-pubsub")) == lost
    assert violated(asked(still, "mft-pubsub", next_hop="patient")) == {}
    assert violated(asked(still, "mft-pubsub-r")) == {}


def test_one_fallen_link_of_a_ring_is_enough() -> None:
    cut = network(RING, "b2>b1 b3>b2", "down b1-b2", at="b3")
    found = violated(asked(cut, "mft-pubsub", next_hop="patient"))
    assert found["no-routing-loop"] == 8
    assert violated(asked(cut, "mft-pubsub-r", next_hop="patient")) == {}


def test_each_addition_to_the_overlay_is_needed() -> None:
    """Links have numbers, and a short break is a migration."""
    ring = network(RING, "b2>b1 b3>b1", at="b3")
    moves = (
        Move("leaves", "detach", subscriber="s1"),
        Move("comes", "attach", ("leaves",), subscriber="s1", to="b1"),
    )
    roaming = replace(ring, moves=moves)
    assert "arrow" in violated(asked(roaming, "mft-pubsub-r", old_link="drains"))
    assert violated(asked(roaming, "mft-pubsub-r", old_link="numbered")) == {}
    blinks = network("b1-b2", "b2>b1", "down b1-b2", "up b1-b2", at="b2")
    wish = Move("wish", "subscribe", subscriber="s1", filter="f1")
    blinks = replace(blinks, subscribers=(Subscriber("s1", "b2", ()),), moves=(wish, *blinks.moves))
    for protocol in ("mft-pubsub", "mft-pubsub-r"):
        assert violated(asked(blinks, protocol))["routing-converged"] == 4
        assert violated(asked(blinks, protocol, short_break="migrates")) == {}


def test_nothing_arrives_over_a_link_that_has_fallen_since_neighbours_parted() -> None:
    """b3 has turned from b1 to b2; then b1 and b3 hear each other no longer."""
    text = bundled_scenarios()["restless-ring"]
    text = text.replace('["b2", "b3"]]\n\n[over', '["b1", "b3"]]\n\n[over')
    text += 'old-link = "numbered"\n'
    text = text.replace("[readings]", CUT + "[readings]")
    given = check(load(parse_scenario(text, where="x"), protocol="modular", world="ideal"))
    assert violated(given)["delivered"] == 10


CUT = """[[moves]]
id = "cut"
do = "link-down"
link = ["b1", "b3"]
after = ["publish-e1"]

"""


def test_a_free_crash_finds_what_a_scripted_one_does() -> None:
    scripted = load_scenario("forgetful-broker")
    moves = tuple(replace(move, after=()) for move in scripted.moves if move.do != "crash")
    free = replace(scripted, moves=moves, free=Free(volatile_crashes=1))
    for scenario in (scripted, free):
        given = check(load(scenario, world="ideal"))
        assert violated(given) == {"no-hop-cycle": 8}


# ---- its nodes, outside the checker --------------------------------------------------------------


class Air:
    """Brokers on stations that hear each other, in time."""

    def __init__(self, brokers: str, readings: Any) -> None:
        of = family("mft-pubsub-r", {"e": frozenset({"f"})}, ["s"], ["p"])  # type: ignore[dict-item,list-item]
        fresh = of.protocol.broker.fresh
        names = brokers.split()
        self.stations = {b: Place(alone(b, readings), frozenset()) for b in names}
        self.brokers = {
            b: Place(BrokerNode(fresh(b, (), (), (), None), of), frozenset()) for b in names
        }  # type: ignore[arg-type]
        self.heap: list[Any] = []
        self.order, self.clock, self.got = count(), 0.0, list[Any]()
        self.waits = {b: dict[str, float]() for b in names}
        for b in names:
            self.wait(b)

    def later(self, seconds: float, what: str, *arguments: Any) -> None:
        heappush(self.heap, (self.clock + seconds, next(self.order), what, arguments))

    def wait(self, b: str) -> None:
        """Timers that the station no longer has are forgotten, and others begin."""
        timers = self.stations[b].node.timers()
        for name in timers.keys() - self.waits[b].keys():
            self.later(timers[name], "timeout", b, name)
        self.waits[b] = timers

    def run(self, seconds: float) -> None:
        end = self.clock + seconds
        while self.heap and self.heap[0][0] <= end:
            self.clock, _, what, (b, *rest) = heappop(self.heap)
            if what == "message":
                self.brokers_do(b, "receive", *rest)
            elif what == "beat" and rest[0] in self.stations[b].links:
                if not self.tell(b, "receive", *rest):
                    self.later(0.1, "beat", b, *rest)
            elif what == "timeout" and rest[0] in self.waits[b]:
                del self.waits[b][rest[0]]
                self.tell(b, "timeout", *rest)
        self.clock = end

    def tell(self, b: str, event: str, *arguments: Any) -> bool:
        old = self.stations[b].node.member
        answers = self.stations[b].react(b, event, *arguments)
        for self.stations[b], sends in answers:
            for send in sends:
                if isinstance(send, Close):
                    self.part(b, send.other)
                elif isinstance(send, Open):
                    self.join(b, send.other, old.hop or old.last)
                else:
                    self.later(0.01, "beat", send[0], b, send[1])
            self.wait(b)
        return bool(answers)

    def join(self, b: str, other: str, instead_of: str | None) -> None:
        for one, two in ((b, other), (other, b)):
            self.brokers[one] = self.brokers[one].with_link(two)
        self.brokers_do(other, "link_up", b)
        self.brokers_do(b, "opened", other, instead_of)

    def part(self, b: str, other: str) -> None:
        for one, two in ((b, other), (other, b)):
            self.brokers[one] = self.brokers[one].without_link(two)
            self.brokers_do(one, "link_down", two)

    def brokers_do(self, b: str, event: str, *arguments: Any) -> None:
        ((self.brokers[b], sends),) = self.brokers[b].react(b, event, *arguments)
        for send in sends:
            if isinstance(send, tuple) and send[0] in self.brokers:
                self.later(0.01, "message", send[0], b, send[1])
            elif isinstance(send, tuple):
                self.got.append((b, *send))

    def hear(self, u: str, v: str, up: bool = True) -> None:
        for one, two in ((u, v), (v, u)):
            place = self.stations[one]
            self.stations[one] = place.with_link(two) if up else place.without_link(two)
            self.tell(one, "link_up" if up else "link_down", two)


def alone(b: str, readings: Any) -> Station:
    """It leads, and has yet to begin a round."""
    return Station(Member(b, b, None, -1), readings=readings)  # type: ignore[arg-type]


def test_a_station_refuses_what_is_stale_and_nobody_who_is_better() -> None:
    """b2 has led for long when it first hears b1; later b1 is gone, and a heartbeat of its late."""
    b2 = Station(Member("b2", "b2", None, 90), 1, PRINTED.with_values({"stale": "refused"}), 90)  # type: ignore[arg-type]
    b2, _ = b2.link_up("b1").receive("b1", Heartbeat("b1", 3))  # type: ignore[arg-type]
    assert b2.member.leader == "b1"
    for _ in range(4):
        b2, _ = b2.timeout("")
    assert b2.member.leader == "b2"
    assert b2.receive("b3", Heartbeat("b1", 4)) is None  # type: ignore[arg-type]
    assert b2.receive("b1", Heartbeat("b1", 9))[0].member.leader == "b1"  # type: ignore[arg-type]


@pytest.mark.parametrize("next_hop", ["first", "patient"])
def test_stations_keep_a_tree_and_the_brokers_above_them_deliver(next_hop: str) -> None:
    """Four that are strangers find a leader; it goes, and an event still finds its way."""
    air = Air("b1 b2 b3 b10", PRINTED.with_values({"next-hop": next_hop}))
    for u, v in (("b1", "b2"), ("b2", "b3"), ("b1", "b3"), ("b3", "b10")):
        air.hear(u, v)
    air.run(5)
    leaders = {b: place.node.member.leader for b, place in air.stations.items()}
    assert leaders == dict.fromkeys(air.stations, "b1")
    for client, b in (("s", "b10"), ("p", "b2")):
        air.brokers[b] = air.brokers[b].with_link(client)
        air.brokers_do(b, "link_up", client)
    air.brokers_do("b10", "receive", "s", Sub("f", "s", 1))  # type: ignore[arg-type]
    air.run(2)
    for other in ("b2", "b3"):
        air.hear("b1", other, up=False)
    air.run(8)
    leaders = {b: place.node.member.leader for b, place in air.stations.items()}
    assert leaders == {"b1": "b1", "b2": "b2", "b3": "b2", "b10": "b2"}
    assert min(leaders, key=priority) == "b1"
    air.brokers_do("b2", "receive", "p", Pub("e"))  # type: ignore[arg-type]
    air.run(2)
    assert ("b10", "s", Pub("e")) in air.got  # type: ignore[arg-type]
