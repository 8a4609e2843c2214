"""With a clock, messages take time. The expected figures follow from counting hops."""

from dataclasses import dataclass, replace

import pyarrow.parquet as pq
import pytest

from roamcheck import Timer, UsageError, variant
from roamcheck.checker import clock
from roamcheck.checker.clock import EventQueue, TimedWorkload, Timeline
from roamcheck.checker.delivery import KINDS, Workload
from roamcheck.checker.papers.families.hunt import make_hunt
from roamcheck.checker.papers.hunts.clocked_delivery import ClockedRun
from roamcheck.checker.papers.hunts.delivery import CONVERGED, LossyRun, universe_of
from roamcheck.checker.papers.hunts.hunter import Hunter
from roamcheck.checker.radio_loss import LossModel
from roamcheck.checker.sweeps.plans.scenarios.jobs import unexcused
from roamcheck.spec.repaired import mftr_alg1_turns as turns
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Send
from support import commands
from support.timed_variants import (
    BASE,
    Ping,
    chatting,
    counting,
    do_nothing,
    queued_for,
    send_queue,
    sendable,
)

HOP = 0.01
RETURN = 3 * HOP  # to the same broker: the MIG, the filters that the broker knows, and the event
ACKNOWLEDGED = {"reading": {"acknowledged-links": "on"}}


def exactly(size):
    return range(size, size + 1)


def finished(workload, protocol=BASE, seeds=1, loss=0, kind=ClockedRun, **options):
    """Return the run of each seed, with its counts as `result`."""
    options = {"assumptions": {"radio": "silent"}, "losses": 0, "properties": [CONVERGED]} | options
    hunt = make_hunt(brokers=workload.brokers, protocol=protocol, **options)
    hunter = Hunter(hunt, scenario=universe_of(workload))
    runs = [kind(hunter, workload, seed, loss) for seed in range(seeds)]
    for run in runs:
        run.result = run.counts()
    return runs


def line(brokers, start, steps=(), events=1, seconds=100):
    """Return a workload on a line of brokers, with the publishers at b1 and s1 at `start`."""
    parents = {f"b{n + 1}": f"b{n}" if n else None for n in range(brokers)}
    timeline = Timeline(parents, {"p1": "b1", "p2": "b1", "s1": start}, [*steps], seconds)
    sizes = map(exactly, (brokers, 1, len(steps), events))
    return TimedWorkload(*sizes, ("client-move",), HOP, (timeline,))


def drawn(hop):
    return TimedWorkload(*map(exactly, (5, 2, 8, 12)), KINDS, hop)


def absence(start, end, broker):
    return [(start, ("detach", "s1", "")), (end, ("attach", "s1", broker))]


def estimate(runs, name):
    weights, sums = zip(*(run.measures[name] for run in runs), strict=True)
    return sum(sums) / sum(weights)


# ---- delays and hand-overs -----------------------------------------------------------------------


@pytest.mark.parametrize("options", [{}, ACKNOWLEDGED])
@pytest.mark.parametrize("brokers", [1, 4])
def test_the_delay_is_one_hop_for_each_link(brokers, options):
    runs = finished(line(brokers, f"b{brokers}", events=3), **options)
    assert estimate(runs, "delay (s)") == pytest.approx(brokers * HOP)


@pytest.mark.parametrize("kind", [ClockedRun, LossyRun])
def test_instant_client_links_take_no_time(kind):
    options = {"assumptions": {"radio": "silent", "client-links": "instant"}}
    (run,) = finished(drawn(HOP), kind=kind, **options)
    assert run.result.delivered == run.result.wanted
    (run,) = finished(line(3, "b3"), **options)
    assert estimate([run], "delay (s)") == pytest.approx(2 * HOP)


@pytest.mark.parametrize("distance", [1, 3])
def test_a_hand_over_is_a_round_trip_to_the_old_broker(distance):
    runs = finished(line(4, "b1", absence(0, 100, f"b{distance + 1}"), events=3), seeds=2)
    assert estimate(runs, "hand-over (s)") == pytest.approx(2 * (distance + 1) * HOP)
    assert estimate(runs, "hand-overs served (%)") == 100
    assert estimate(runs, "absences with an event per run") == 1


def test_a_link_carries_one_message_in_each_hop():
    (run,) = finished(line(2, "b1", absence(0, 100, "b2"), events=5))
    arrivals = sorted(run.published_at[e] + delay for (_, e), delay in run.delays.items())
    assert [time * run.unit for time in arrivals] == pytest.approx(
        [100 + hops * HOP for hops in range(4, 9)]
    )


def test_an_absence_without_an_event_has_no_latency():
    (run,) = finished(line(2, "b1", absence(50, 50, "b2"), events=9))
    assert run.result.delivered == 9
    assert run.measures["hand-over (s)"] == run.measures["hand-overs served (%)"] == (0, 0)
    assert estimate([run], "absences with an event per run") == 0


@pytest.mark.parametrize(("hops", "served"), [(7, 0), (8, 100)])
def test_a_move_does_not_wait_for_the_hand_over(hops, served):
    steps = absence(0, 100, "b4") + absence(100 + hops * HOP, 101, "b4")
    (run,) = finished(line(4, "b1", steps))
    assert estimate([run], "hand-overs served (%)") == served
    assert run.result.delivered == 1


# ---- acknowledged links --------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("loss", "lossy_links"),
    [(LossModel(0.25), 2), (LossModel(0.25, (("subscriber", 0.25),)), 1)],
    ids=["everywhere", "keyed"],
)
def test_each_retransmission_adds_three_hops(loss, lossy_links):
    runs = finished(line(2, "b2", events=100, seconds=1e5), seeds=4, loss=loss, **ACKNOWLEDGED)
    hops = {delay // run.hop for run in runs for delay in run.delays.values()}
    assert {each % 3 for each in hops} == {2}
    failed_tries = 0.25 / (1 - 0.25)
    expected = (2 + 3 * lossy_links * failed_tries) * HOP
    assert estimate(runs, "delay (s)") == pytest.approx(expected, rel=0.1)


def test_a_backlog_costs_a_few_messages_for_each_loss():
    workload = line(1, "b1", absence(0, 100, "b1"), events=200)
    (run,) = finished(workload, loss=0.2, **ACKNOWLEDGED)
    assert run.result.delivered == 200
    # Each frame has an acknowledgement, and a loss repeats at most the frames of three hops.
    assert run.sent <= 2 * (200 + 2 + 3 * run.lost)


def test_the_repair_delivers_everything_although_moves_overtake_messages():
    for run in finished(drawn(0.7), seeds=3, loss=LossModel(0.2, burst=4), **ACKNOWLEDGED):
        counts = run.result
        assert counts.lost
        assert (counts.delivered, counts.duplicates, counts.converged) == (24, 0, True)


def test_a_seed_has_the_same_script_with_and_without_a_clock():
    timed = drawn(3)
    plain = Workload(timed.brokers, timed.subscribers, timed.moves, timed.events, KINDS)
    for a, b in zip(finished(timed, seeds=4), finished(plain, seeds=4, kind=LossyRun), strict=True):
        assert (a.origins, a.moves_made, a.overlay) == (b.origins, b.moves_made, b.overlay)


# ---- timers --------------------------------------------------------------------------------------


def holding(lasts):
    timers = {"hold": Timer(sendable, send_queue, lasts=lasts)}
    return variant(BASE, {turns.flush: lambda i, s: (i, ())}, timers=timers)


@pytest.mark.parametrize("lasts", [0, 0.125, 3])
def test_a_timer_lasts_its_seconds(lasts):
    runs = finished(line(1, "b1", absence(0, 100, "b1")), holding(lasts))
    assert estimate(runs, "hand-over (s)") == pytest.approx(max(RETURN, 2 * HOP + lasts))


def test_without_a_clock_a_fraction_of_a_step_is_rounded_up():
    runs = [finished(drawn(HOP), holding(lasts), kind=LossyRun)[0] for lasts in (0, 0.25, 1)]
    assert runs[0].result.delay < runs[1].result.delay == runs[2].result.delay


@pytest.mark.parametrize("lasts", [-0.5, float("nan"), float("inf"), True, "1"])
def test_a_timer_needs_a_duration(lasts):
    with pytest.raises(UsageError, match="`lasts` of the timer hold"):
        holding(lasts)


def test_events_that_wait_longer_than_a_timer_are_given_up():
    def expire(i, s, rules):
        for e in i.queue(s):
            i = i.giving_up(e, s)
        return Reaction(i)

    def given_up(lasts):
        timers = {"expiry": Timer(queued_for, expire, lasts=lasts)}
        workload = line(1, "b1", absence(0, 2, "b1"), seconds=1)
        (protocol,) = unexcused([variant(BASE, timers=timers, gives_up=True)])
        (run,) = finished(workload, protocol)
        return run.result.given_up, run.result.delivered

    assert (given_up(0.9), given_up(2.1)) == ((1, 0), (0, 1))


def test_a_timer_that_awaits_a_reply_fires_three_hops_after_a_lost_request():
    loss = LossModel(0.5, (("MIG", 0.5),))
    runs = finished(line(1, "b1", absence(0, 100, "b1")), counting(0), seeds=8, loss=loss)
    assert any(run.lost for run in runs)
    for run in runs:
        assert run.value("s1").fired == run.lost
        assert estimate([run], "hand-over (s)") == pytest.approx(RETURN + 3 * run.lost * HOP)


def test_a_reply_behind_a_backlog_is_not_overdue():
    (run,) = finished(line(1, "b1", absence(0, 100, "b1"), events=50), counting(0))
    assert (run.result.delivered, run.value("s1").fired) == (50, 0)


def test_steady_traffic_does_not_starve_a_timer_that_awaits_a_reply():
    """Two brokers echo a message until the timer fires, so their link is never empty."""
    protocol = chatting({"odd": "odd"}, awaits_reply=True)
    (run,) = finished(line(2, "b1", absence(1, 1, "b1"), seconds=2), protocol)
    assert not run.result.restless
    assert 3 < run.sent < 30


@dataclass(frozen=True)
class Ticking(ArrowBroker):
    ticks: int = 0


def test_a_periodic_timer_keeps_its_period():
    def tick(i, z, rules):
        return Reaction(replace(i, ticks=i.ticks + 1))

    timer = Timer(queued_for, tick, lasts=0.25)
    workload = line(1, "b1", absence(0, 100, "b1"), seconds=0.001)
    (run,) = finished(workload, variant(BASE, broker=Ticking, timers={"tick": timer}))
    assert (run.value("b1").ticks, run.result.restless) == (400, False)


@pytest.mark.parametrize("lasts", [0, 1e-9, 0.5])
def test_an_endless_timer_ends_its_run_and_delays_no_message(lasts, monkeypatch):
    monkeypatch.setattr(clock, "FREE_STEPS", 200)
    protocol = variant(BASE, timers={"t": Timer(lambda i: [i.me], do_nothing, lasts=lasts)})
    (run,) = finished(line(2, "b2", events=5, seconds=1e6), protocol)
    assert (run.result.restless, run.result.converged, run.result.delivered) == (True, False, 5)
    assert estimate([run], "delay (s)") == pytest.approx(2 * HOP)
    assert run.length < 500


def test_a_timer_that_sends_faster_than_its_link_carries_ends_its_run():
    def beacon(i, z, rules):
        return Reaction(i, (Send(z, Ping()),))

    timers = {"beacon": Timer(lambda i: [z for z in i.neighbours if z == "b2"], beacon, lasts=1e-4)}
    protocol = variant(BASE, handlers={Ping: lambda i, z, m, rules: Reaction(i)}, timers=timers)
    (run,) = finished(line(2, "b2", seconds=1e6), protocol, loss=0.1, **ACKNOWLEDGED)
    assert (run.result.restless, run.result.delivered) == (True, 1)
    assert run.length < 2_000


def test_endless_traffic_ends_its_run(monkeypatch):
    monkeypatch.setattr(clock, "FREE_STEPS", 200)
    protocol = chatting({"odd": "even", "even": "odd"}, awaits_reply=True)
    (run,) = finished(line(2, "b1", absence(1, 1, "b1"), seconds=1e6), protocol)
    assert (run.result.restless, run.result.delivered) == (True, 1)


def test_the_queue_puts_messages_before_timers_and_forgets_what_is_cancelled():
    queue = EventQueue()
    queue.schedule("a timer", 5, is_timer=True)
    for key, time in ("message", 5), ("message", 1), ("restarted", 2):
        queue.schedule(key, time)
    queue.cancel("restarted")
    queue.schedule("restarted", 7)
    assert [key for _, _, key in iter(lambda: queue.pop(6), None)] == ["message", "a timer"]
    assert queue.times == {"restarted": 7}


# ---- the command ---------------------------------------------------------------------------------


def sweep(folder, options):
    fixed = f"--protocol {BASE} --brokers 3 --loss 10% --master none --workers 1"
    return commands.roamcheck("sweep", *fixed.split(), *options.split(), cwd=folder)


def test_a_sweep_resumes_only_with_its_own_hop(tmp_path):
    def rows(name):
        table = pq.read_table(tmp_path / name / "jobs", columns=["seed", "sent", "measures"])
        return table.sort_by("seed").to_pylist()

    for options in "--seeds 3 --out whole", "--seeds 1 --out d", "--seeds 3 --out d --resume":
        assert sweep(tmp_path, f"--hop 0.25 {options}").returncode == 0
    assert rows("d") == rows("whole")
    assert all("delay (s)" in dict(row["measures"]) for row in rows("d"))
    for other in "--hop 0.5", "":
        done = sweep(tmp_path, f"{other} --seeds 3 --out d --resume")
        assert (done.returncode, "holds another sweep" in done.stderr) == (2, True)


def test_a_subscriber_of_a_log_may_start_away(tmp_path):
    rows = "time,node,broker", "0,b2,b1,broker", "0,p1,b1", "0,s1,b1", "0,s1,OFF", "100,s1,b2"
    (tmp_path / "log.csv").write_text("\n".join(rows))
    options = f"--protocol {BASE} --mobility log.csv --hop {HOP} --loss 0 --seeds 1 --master none"
    assert commands.roamcheck("sweep", *options.split(), "--out=d", cwd=tmp_path).returncode == 0
    (row,) = pq.read_table(tmp_path / "d" / "jobs").to_pylist()
    assert dict(row["measures"])["hand-over (s)"] == pytest.approx([1, 4 * HOP])


@pytest.mark.parametrize("hop", ["0", "-1", "nan", "inf", "1e-9", "soon"])
def test_a_hop_must_be_a_time(hop, tmp_path):
    done = sweep(tmp_path, f"--hop={hop} --out d")
    assert (done.returncode, "--hop" in done.stderr) == (2, True)
