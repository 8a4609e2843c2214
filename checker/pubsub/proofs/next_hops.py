"""Property no-hop-cycle for any number of brokers, changes of who hears whom, and losses.

Between a broker and its next hop something is kept that is an order, so that next hops cannot lead
round.  The real functions of `spec/heartbeats.py` run on one broker, beside one that follows it or
that it follows; rounds are unknown integers, and of the leaders only their order counts.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any, NamedTuple, cast

from roamcheck.spec.heartbeats import Heartbeat, Member, priority
from roamcheck.spec.messages import BrokerId
from roamcheck.spec.readings import Readings
from roamcheck.spec.violation import Violation

from .induction import Induction, Unkept
from .symbolic import Oracle, concrete, paths

NO_HOP_CYCLE = "no-hop-cycle"
ORDER = (
    "a next hop that follows knows a newer round; or as new a one, of a better leader; or the same,"
    " and knew it first"
)
LEADS = "of this period's rounds a next hop that leads has sent one, as good as its follower's"
SENT = "who has sent a heartbeat in this period knows it, or a better one"
HEARD = "who follows has heard of its leader once in all periods but those that it has missed"
STRENGTHENING = (ORDER, LEADS, SENT, HEARD)
SAYS = (
    "any number of brokers that hear each other or do not, and any number of rounds to be missed",
    "heartbeats are lost, or heard in the period in which they were sent",
)
EXCEPTED = (
    "heartbeats that come late, and of brokers that crash and forget: both lead to rings"
    " (late-heartbeat, forgetful-broker)"
)
NAMES = tuple(map(BrokerId, ("b1", "b2", "b3")))  # no more than three leaders are ever compared
ME, OTHER = BrokerId("b8"), BrokerId("b9")


class Known(NamedTuple):
    """A broker, and when it took its last heartbeat: a ghost that only grows."""

    member: Member
    when: Any


def no_worse(one: BrokerId, other: BrokerId) -> bool:
    """The one leads rather than the other, or is the same."""
    return priority(one) <= priority(other)


def wrong(i: Known, now: Any) -> str | None:
    """What is not so of a broker by itself."""
    of = i.member
    fits = of.newest <= now if of.hop is None else of.newest + of.missed == now
    return None if fits else HEARD


def out_of_order(i: Known, hop: Known, now: Any) -> str | None:
    """What is not so of a broker and its next hop."""
    mine, its = i.member, hop.member
    if its.hop is None:
        fresh = its.newest == now and no_worse(its.leader, mine.leader)
        return None if mine.newest < now or fresh else LEADS
    if its.newest > mine.newest:
        return None
    if its.newest < mine.newest or not no_worse(its.leader, mine.leader):
        return ORDER
    return None if its.leader != mine.leader or hop.when < i.when else ORDER


def has_sent(i: Known, beat: Heartbeat, now: Any) -> str | None:
    """What is not so of a broker whose heartbeat is in the air."""
    knows = i.member.newest == now and no_worse(i.member.leader, beat.leader)
    return None if knows and beat.round == now else SENT


# ---- the reactions -------------------------------------------------------------------------------

HEARS = "a broker hears a heartbeat"
BEGINS = "a leader begins a round"
STANDS = "a broker that has missed too many rounds leads"
PERIOD = "the next period begins"
# beside the broker that reacts: whom it hears, one that follows it, or one that has yet to hear it
SENDER, FOLLOWER, HEARER = "its sender", "a follower", "a hearer"
CASES = (
    (HEARS, SENDER),
    *((reaction, FOLLOWER) for reaction in (HEARS, BEGINS, STANDS, PERIOD)),
    *((reaction, HEARER) for reaction in (HEARS, BEGINS, STANDS)),
)


def induct(
    readings: Readings, oracle: Oracle, observe: Callable[[int], None], found: Induction
) -> None:
    """Add to `found` the paths of each reaction, and the first that keeps something not.  Raises
    Undecided.
    """
    for reaction, beside in CASES:
        for told, breach in paths(partial(run, reaction, beside, readings), oracle):
            found.paths[reaction] = found.paths.get(reaction, 0) + 1
            if breach is not None and (NO_HOP_CYCLE, reaction, breach) not in found.counterexamples:
                solution = oracle.solution()
                lines = tuple(f"{what:<8}{concrete(value, solution)}" for what, value in told)
                found.counterexamples[NO_HOP_CYCLE, reaction, breach] = Unkept(
                    NO_HOP_CYCLE,
                    breach == ORDER,
                    reaction,
                    Violation(breach, (("beside", beside),)),
                    (*lines, f"fails   {breach}"),
                )
        observe(sum(found.paths.values()))


def run(
    reaction: str, beside: str, readings: Readings, oracle: Oracle
) -> tuple[list[tuple[str, Any]], str | None]:
    """What there is and what comes of it, and what is not so then; only where all was so before."""
    now, misses = cast(int, oracle.unknown("now")), cast(int, oracle.unknown("misses"))
    oracle.at_most(1, misses)
    me, other = broker(oracle, ME, OTHER), broker(oracle, OTHER, ME)
    told: list[tuple[str, Any]] = [("now", now), ("misses", misses), ("before", me.member)]
    sent = Heartbeat(oracle.pick(NAMES), now) if beside == HEARER else None  # and not heard yet
    if beside != HEARER:
        told.append((beside, other.member))
        oracle.assume(wrong(other, now) is None)
    if beside == FOLLOWER:
        oracle.assume(other.member.hop == ME and out_of_order(other, me, now) is None)
    oracle.assume(wrong(me, now) is None and (sent is None or has_sent(me, sent, now) is None))
    i, then, sends = me.member, me, sent
    if reaction == HEARS:
        beat = Heartbeat(oracle.pick(NAMES), now)
        told.append(("hears", beat))
        oracle.assume(beside != SENDER or has_sent(other, beat, now) is None)
        oracle.assume(i.takes(beat, now, misses, readings))
        then, sends = Known(i.follows(beat, OTHER), oracle.unknown("later")), sent or beat
        oracle.at_most(me.when + 1, then.when)
        oracle.at_most(other.when + 1, then.when)
    elif reaction == BEGINS:
        oracle.assume(i.hop is None and i.newest < now)
        then, sends = me._replace(member=i.begins(now)), sent or Heartbeat(i.leader, now)
    elif reaction == STANDS:
        oracle.assume(i.hop is not None and i.missed > misses)
        then = me._replace(member=i.stands(now))
    else:
        me, other = (misses_one(known, now, misses, oracle) for known in (me, other))
        then, now = me, now + 1
    told.append(("after", then.member))
    faults = [wrong(then, now)]
    faults += [has_sent(then, sends, now)] if sends is not None else []
    faults += [out_of_order(then, other, now)] if beside == SENDER else []
    faults += [out_of_order(other, then, now)] if beside == FOLLOWER else []
    return told, next(filter(None, faults), None)


def broker(oracle: Oracle, name: BrokerId, hop: BrokerId) -> Known:
    """Any that leads, or follows `hop` or somebody else."""
    leader, hops = oracle.pick(NAMES), (None, hop, BrokerId("b7"))
    newest, missed = (
        cast(int, oracle.unknown(f"{what} {name}")) for what in ("the newest round of", "missed by")
    )
    oracle.at_most(0, missed)
    member = Member(name, leader, oracle.pick(hops), newest, missed)
    return Known(member, oracle.unknown(f"when {name} took it"))


def misses_one(known: Known, now: Any, misses: Any, oracle: Oracle) -> Known:
    """The period is over: all who lead have begun a round, and nobody is to stand."""
    i = known.member
    oracle.assume(i.newest == now if i.hop is None else i.missed <= misses)
    return known._replace(member=replace(i, missed=i.missed + (i.hop is not None)))
