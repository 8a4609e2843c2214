"""The radio model matches closed-form results, and the protocols deliver events over it."""

from __future__ import annotations

from heapq import heappop, heappush
from itertools import count
from math import log10
from random import Random
from typing import Any

import pytest

from roamcheck.simulator.radio.channel import RadioChannel, RadioFrame, bit_error_rate
from roamcheck.simulator.radio.experiment import Experiment, Metrics
from roamcheck.simulator.radio.frames import Data, DataAck, after_hop, frame_size
from roamcheck.simulator.radio.mobility import RandomWaypoint
from roamcheck.simulator.radio.parameters import CONFIGURATIONS, RadioParameters
from roamcheck.spec.aodv import Packet
from roamcheck.spec.messages import Mig, Pub, PubFor, Rep
from roamcheck.spec.readings import PRINTED

WORLD = RadioParameters()
SIZE = 130  # bytes of an event with all overhead


class RadioHarness:
    """A radio channel with its own event queue."""

    def __init__(self, power: list[list[float]]) -> None:
        self.heap: list[Any] = []
        self.order, self.received = count(), list[tuple[int, RadioFrame]]()
        arrived = lambda at, frame: self.received.append((at, frame))  # noqa: E731
        self.radio = RadioChannel(
            len(power), WORLD, Random(1), self.schedule, arrived, lambda frame: None
        )
        self.radio.power = power

    def schedule(self, seconds: float, callback: Any, *arguments: Any) -> None:
        heappush(self.heap, (self.radio.now + seconds, next(self.order), callback, arguments))

    def run(self) -> None:
        while self.heap:
            self.radio.now, _, callback, arguments = heappop(self.heap)
            callback(*arguments)


def milliwatts(metres: float) -> float:
    """Return the power received from a 1 mW transmitter at this distance."""
    return float(10 ** (-(WORLD.near + 10 * WORLD.exponent * log10(metres)) / 10))


@pytest.mark.parametrize("metres", [20, 30, 33, 36, 40])
def test_frame_loss_matches_the_bit_error_rate_at_each_distance(metres: float) -> None:
    strength, frames = milliwatts(metres), 4000
    clock = RadioHarness([[0.0, strength], [strength, 0.0]])
    for k in range(frames):
        clock.schedule(k * 0.01, clock.radio.send, RadioFrame(0, 1, SIZE, k))
    clock.run()
    error_rate = bit_error_rate(strength / 10 ** (WORLD.noise / 10), WORLD)
    assert len(clock.received) / frames == pytest.approx((1 - error_rate) ** (SIZE * 8), abs=0.02)


def test_equally_strong_radio_frames_collide_but_a_much_stronger_one_is_received() -> None:
    near, far = milliwatts(5), milliwatts(40)
    for strength, heard in ((near, []), (far, [1])):  # 0 and 1 are hidden terminals
        clock = RadioHarness([[0, 0, strength], [0, 0, near], [strength, near, 0]])
        for u in (0, 1):
            clock.radio.send(RadioFrame(u, 2, SIZE, u))
        clock.run()
        assert [frame.sender for _, frame in clock.received] == heard


def test_sender_backs_off_while_the_channel_is_busy() -> None:
    near = milliwatts(5)
    clock = RadioHarness([[0, near, near], [near, 0, near], [near, near, 0]])
    clock.schedule(0.0, clock.radio.send, RadioFrame(0, 2, SIZE, "a"))
    clock.schedule(0.001, clock.radio.send, RadioFrame(1, 2, SIZE, "b"))
    clock.run()
    assert [frame.payload for _, frame in clock.received] == ["a", "b"]


def test_relays_of_one_broadcast_back_off_and_do_not_collide() -> None:
    clock = RadioHarness([[milliwatts(5)] * 4] * 4)

    def relay(at: int, frame: RadioFrame) -> None:
        clock.received.append((at, frame))
        if frame.sender == 0 and at != 3:
            clock.radio.send(RadioFrame(at, 3, SIZE, "relayed"))

    clock.radio.on_received = relay
    clock.radio.send(RadioFrame(0, None, SIZE, "heartbeat"))
    clock.run()
    assert {frame.sender for at, frame in clock.received if at == 3} == {0, 1, 2}


@pytest.mark.parametrize(
    ("dbm", "microseconds", "backs_off"),
    [
        (-70, 120, True),
        (-70, 130, False),
        (-96, 1, True),  # too weak alone, but not together with the noise
        (-96, 64, False),  # the mean of the window counts, not its peak
    ],
)
def test_carrier_sensing_averages_the_past_128_microseconds(dbm, microseconds, backs_off) -> None:
    clock = RadioHarness([[10 ** (dbm / 10)] * 2] * 2)
    clock.radio.send(RadioFrame(0, 1, SIZE, "a"))
    clock.run()
    clock.radio.now += microseconds * 1e-6
    clock.radio.send(RadioFrame(1, 0, SIZE, "b"))
    assert clock.radio.attempts[1] == backs_off


def test_node_listens_for_a_whole_window_after_its_own_frame() -> None:
    clock = RadioHarness([[0, 0], [0, 0]])
    for _ in range(2):
        clock.radio.send(RadioFrame(0, 1, SIZE, "a"))
        clock.run()
    frame_seconds = WORLD.turns + SIZE * 8 / WORLD.bits
    assert clock.radio.now == pytest.approx(2 * frame_seconds + WORLD.senses)


def test_brokers_and_publishers_start_within_50_milliseconds() -> None:
    run = Experiment(CONFIGURATIONS["C16"], "mft-pubsub", PRINTED, WORLD, 0)
    run.advance(0.05)
    assert all(mote.timer for name, mote in run.motes.items() if name.startswith("b"))
    assert run.published_at.keys() == {"p1-0", "p2-0"}
    assert len(set(run.published_at.values())) == 2


def received_power(metres: float, world: RadioParameters = WORLD, seed: int = 0) -> float:
    walkers = RandomWaypoint(2, 110.0, world, Random(seed))
    walkers.positions = [(0.0, 0.0), (metres, 0.0)]
    return walkers.power()[0][1]


def test_signal_below_minus_100_dbm_does_not_arrive() -> None:
    assert milliwatts(75) < 1e-10 < milliwatts(70)
    assert received_power(70) / milliwatts(70) == pytest.approx(1)
    assert received_power(75) == 0
    assert received_power(75, RadioParameters(floor=-110)) > 0


def test_shadowing_is_off_by_default() -> None:
    assert received_power(20, seed=0) == received_power(20, seed=1)
    shadowed = RadioParameters(shadow=4)
    assert received_power(20, shadowed, seed=0) != received_power(20, shadowed, seed=1)


def test_frame_dropped_from_a_full_buffer_is_retransmitted() -> None:
    run = Experiment(CONFIGURATIONS["C2"], "aodv", PRINTED, RadioParameters(publishes=0), 0)
    for _ in range(WORLD.buffer):
        run.send("p1", "s1", DataAck(0))
    run.published_at["e"] = 0.0
    run.motes["p1"].enqueue("s1", Packet("s1", "e"))
    run.advance(5.0)
    assert run.radio.dropped == 1
    assert "e" in run.deliveries["s1"]


def test_random_waypoint_nodes_stay_within_the_speed_limit_and_the_area() -> None:
    walkers = RandomWaypoint(5, 30.0, RadioParameters(speed=3.0), Random(2))
    for _ in range(100):
        before = walkers.positions[:]
        walkers.advance(1.0)
        for (x, y), (u, v) in zip(before, walkers.positions, strict=True):
            assert (x - u) ** 2 + (y - v) ** 2 <= 9.000001
            assert 0 <= u <= 30
            assert 0 <= v <= 30


def simulate(name: str, protocol: str, seed: int = 0, **changes: float) -> Metrics:
    """Return the metrics of a run with one minute of publishing."""
    world = RadioParameters(publishes=60.0, lasts=100.0, **changes)  # type: ignore[arg-type]
    run = Experiment(CONFIGURATIONS[name], protocol, PRINTED, world, seed)
    while run.advance(30.0):
        pass
    return run.metrics()


def test_overall_rate_counts_every_published_event_and_max_hops_only_first_deliveries() -> None:
    run = Experiment(CONFIGURATIONS["C2"], "mft-pubsub", PRINTED, WORLD, 0)
    assert run.metrics().max_hops == 0
    for n in range(4):
        run.publish("p1", f"p1-{n}")
    run.expect_delivery("s1", "p1-0")
    for subscriber, hops in (("s1", 2), ("s2", 4), ("s1", 9)):
        run.record_delivery(subscriber, "p1-0", hops, is_rep=False)
    metrics = run.metrics()
    assert (metrics.rate, metrics.overall_rate) == (1, 2 / 8)
    assert (metrics.hops, metrics.max_hops) == (3, 4)


def test_smallest_radio_simulation_delivers_in_two_hops_reproducibly() -> None:
    metrics = simulate("C2", "mft-pubsub")
    assert metrics.rate > 0.99
    assert 2.0 <= metrics.hops < 2.05
    assert simulate("C2", "mft-pubsub") == metrics
    assert simulate("C2", "mft-pubsub", seed=1) != metrics


@pytest.mark.parametrize(
    "protocol", ["phoenix-2016", "phoenix", "modular", "mft-pubsub-2023", "aodv"]
)
def test_every_protocol_delivers_events_over_the_radio(protocol: str) -> None:
    assert simulate("C4", protocol).received > 0


def test_repaired_protocol_has_a_higher_delivery_rate_than_the_published_one() -> None:
    printed, repaired = (
        sum(simulate("C8", protocol, seed).rate for seed in range(3)) / 3
        for protocol in ("mft-pubsub", "mft-pubsub-r")
    )
    assert printed < 0.95 < repaired


@pytest.mark.parametrize(("publisher_acks", "frames"), [(0, 1), (1, 10)])
def test_publisher_retransmits_only_with_publisher_acks(publisher_acks, frames) -> None:
    world = RadioParameters(publishes=0, publisher_acks=publisher_acks)
    run = Experiment(CONFIGURATIONS["C2"], "mft-pubsub-r", PRINTED, world, 0)
    run.advance(10)
    for broker in ("b1", "b2"):
        run.motes[broker].on_data = lambda *_: None  # the frame is lost
    run.publish("p1", "p1-0")
    run.advance(10)
    assert run.radio.sent[run.index["p1"]] == frames


def settled(protocol, readings=PRINTED, **changes):
    """Return a run of C2 whose clients have attached, and the mote of s1's broker."""
    world = RadioParameters(publishes=1, **changes)
    run = Experiment(CONFIGURATIONS["C2"], protocol, readings, world, 0)
    run.advance(10)
    run.deliveries["s1"].clear()
    return run, run.motes[run.motes["s1"].node.own.broker]


@pytest.mark.parametrize("replay_acks", [0, 1])
def test_lost_replay_is_retransmitted_only_with_replay_acks(replay_acks) -> None:
    run, broker = settled("mft-pubsub", replay_acks=replay_acks)
    run.motes["s1"].on_data = lambda *_: delattr(run.motes["s1"], "on_data")  # loses one frame
    broker.enqueue("s1", Rep("p1-0", "s1"))
    run.advance(5)
    assert len(run.deliveries["s1"]) == replay_acks


def test_event_counts_as_replayed_only_if_its_first_delivery_is_a_rep() -> None:
    run, broker = settled("mft-pubsub")
    run.published_at |= {"live": 0.0, "late": 0.0}
    run.replayed["s1"] = 0
    broker.enqueue("s1", Pub("live"))
    for event in ("live", "late", "late"):
        broker.enqueue("s1", Rep(event, "s1"))
    run.advance(5)
    assert run.duplicates == [("live", "s1"), ("late", "s1")]
    assert run.replayed["s1"] == 1


def test_queued_event_keeps_its_hop_count_when_another_copy_passes() -> None:
    run, broker = settled("mft-pubsub-r")
    run.motes["s1"].disconnect(broker.name)
    broker.disconnect("s1")
    other = "b1" if broker.name == "b2" else "b2"
    near, far = PubFor("p1-0", ("s1",)), PubFor("p1-0", ())
    for _ in range(40):
        far = after_hop(far)
    for sequence, message in enumerate([near, far], 1_000):
        broker.on_data(other, Data(message, sequence, broker.link_epochs[other]))
    broker.last_received[other] = 0
    run.advance(30)
    hops, _ = run.deliveries["s1"]["p1-0"]
    assert hops in (2, 3)  # s1 may return to either broker
    assert run.looping_events == {"p1-0"}


def test_every_frame_with_an_event_pays_for_the_payload_and_its_list_of_subscribers() -> None:
    messages = Pub("e"), Rep("e", "s1"), Packet("s1", "e"), PubFor("e", ("s1", "s2"))
    sizes = [frame_size(Data(message, 1, 0.0), WORLD) for message in messages]
    assert sizes == [SIZE, SIZE, SIZE, SIZE + 2 * WORLD.field]


@pytest.mark.parametrize("replay", ["wanted", "unwanted"])
def test_subscriber_declines_the_replay_under_that_reading(replay) -> None:
    run, broker = settled("mft-pubsub", PRINTED.with_values({"replay": replay}))
    sent = []
    run.motes["s1"].enqueue = lambda _, message: sent.append(message)
    run.motes["s1"].disconnect(broker.name)
    run.advance(5)
    declines_replay = {message.anew for message in sent if isinstance(message, Mig)}
    assert declines_replay == {replay == "unwanted"}
