"""Prove that brokers' next hops towards their leader never form a cycle (`no-hop-cycle`).

Brokers choose their next hops from the heartbeats that leaders send in numbered rounds. The proof
ranks the brokers, mainly by the newest round that each has heard. It shows by induction that a
broker's next hop (its parent) ranks strictly higher, which rules out a cycle. It holds for any
number of brokers, topology changes and losses.

The handlers of `spec/heartbeats.py` run symbolically on one broker and its parent or a child.
Rounds are symbolic integers, and only the relative priority of leaders matters.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import NamedTuple, cast

from roamcheck.nodes.violation import Violation
from roamcheck.spec.heartbeats import Heartbeat, Member, priority
from roamcheck.spec.messages import BrokerId
from roamcheck.spec.readings import Readings

from .induction import InductionResult, LinkCounterexample
from .symbolic import Oracle, SymbolicInt, concrete, paths

NO_HOP_CYCLE = "no-hop-cycle"
RANK_ORDER = (
    "a non-leader next hop ranks above its follower: by newer round, then by better leader,"
    " then by earlier acceptance"
)
LEADER_IS_CURRENT = (
    "if a leader's follower knows the current round, so does the leader, with at least the"
    " same priority"
)
SENDER_IS_CURRENT = "the sender of a current heartbeat knows that heartbeat or a better one"
ROUNDS_ADD_UP = "a follower's newest round plus its missed rounds equals the current round"
STRENGTHENING = (RANK_ORDER, LEADER_IS_CURRENT, SENDER_IS_CURRENT, ROUNDS_ADD_UP)
SCOPE = (
    "any number of brokers, any radio topology and any limit on missed rounds",
    "heartbeats are lost, or received in the period in which they were sent",
)
EXCLUSIONS = (
    "late heartbeats and volatile crashes; both can cause cycles (scenarios late-heartbeat"
    " and forgetful-broker)"
)
# No more than three leaders are ever compared.
LEADER_NAMES = tuple(map(BrokerId, ("b1", "b2", "b3")))
ME = BrokerId("b8")
OTHER = BrokerId("b9")


class TimedMember(NamedTuple):
    """A broker's state, plus the time at which it last accepted a heartbeat. Only the proof uses
    that time.
    """

    member: Member
    accepted_at: SymbolicInt


def outranks_or_equals(leader: BrokerId, other: BrokerId) -> bool:
    """Return whether `leader` is `other` or wins an election against it."""
    return priority(leader) <= priority(other)


def round_violation(timed: TimedMember, now: int) -> str | None:
    """Check a broker's count of heartbeat rounds. Return the violated conjunct, or None.

    Its newest round plus its missed rounds must equal the current round, `now`. A leader's round
    need only be at most `now`.
    """
    member = timed.member
    is_consistent = (
        member.newest <= now if member.hop is None else member.newest + member.missed == now
    )
    return None if is_consistent else ROUNDS_ADD_UP


def rank_violation(follower: TimedMember, hop: TimedMember, now: int) -> str | None:
    """Check that `follower` ranks below its parent `hop`. Return the violated conjunct, or None.

    Brokers rank by newer heartbeat round (`newest`), then better leader, then earlier acceptance.

    A parent that is a leader cannot be on a cycle, so its rule is weaker. If the follower knows the
    current round `now`, the parent must know it too, with the same leader or a better one.
    """
    child = follower.member
    parent = hop.member
    if parent.hop is None:
        fresh = parent.newest == now and outranks_or_equals(parent.leader, child.leader)
        return None if child.newest < now or fresh else LEADER_IS_CURRENT
    # Compare by round, then by leader. If both are equal, the earlier acceptance ranks higher.
    if parent.newest > child.newest:
        return None
    if parent.newest < child.newest or not outranks_or_equals(parent.leader, child.leader):
        return RANK_ORDER
    return (
        None
        if parent.leader != child.leader or hop.accepted_at < follower.accepted_at
        else RANK_ORDER
    )


def sender_violation(sender: TimedMember, beat: Heartbeat, now: int) -> str | None:
    """Check an in-flight heartbeat against its sender. Return the violated conjunct, or None.

    `beat` must belong to the current round `now`. `sender` must know that round, with the same
    leader or a better one.
    """
    knows = sender.member.newest == now and outranks_or_equals(sender.member.leader, beat.leader)
    return None if knows and beat.round == now else SENDER_IS_CURRENT


# ---- transitions ---------------------------------------------------------------------------------

RECEIVE_HEARTBEAT = "a broker hears a heartbeat"
START_ROUND = "a leader begins a round"
BECOME_LEADER = "a broker that has missed too many rounds leads"
NEXT_PERIOD = "the next period begins"
# The role of the second broker: it sent the heartbeat, follows the acting broker, or has yet to
# receive that broker's heartbeat.
SENDER = "its sender"
FOLLOWER = "a follower"
RECEIVER = "a hearer"
CASES = (
    (RECEIVE_HEARTBEAT, SENDER),
    *(
        (reaction, FOLLOWER)
        for reaction in (RECEIVE_HEARTBEAT, START_ROUND, BECOME_LEADER, NEXT_PERIOD)
    ),
    *((reaction, RECEIVER) for reaction in (RECEIVE_HEARTBEAT, START_ROUND, BECOME_LEADER)),
)


def induct(
    readings: Readings, oracle: Oracle, observe: Callable[[int], None], result: InductionResult
) -> None:
    """Check that every transition of the heartbeat protocol preserves the ranking of next hops.

    Adds the number of symbolic paths per transition, and the first counterexample to each conjunct,
    to `result`. A transition is checked once for each role that a second broker can have in it.
    `observe` receives the number of paths so far. Raises Undecided.
    """
    for reaction, other_role in CASES:
        for details, conjunct in paths(
            partial(check_transition, reaction, other_role, readings), oracle
        ):
            result.paths[reaction] = result.paths.get(reaction, 0) + 1
            if (
                conjunct is not None
                and (NO_HOP_CYCLE, reaction, conjunct) not in result.counterexamples
            ):
                solution = oracle.solution()
                lines = tuple(f"{label:<8}{concrete(value, solution)}" for label, value in details)
                result.counterexamples[NO_HOP_CYCLE, reaction, conjunct] = LinkCounterexample(
                    property=NO_HOP_CYCLE,
                    violates_property=conjunct == RANK_ORDER,
                    reaction=reaction,
                    violation=Violation(conjunct, (("beside", other_role),)),
                    lines=(*lines, f"fails   {conjunct}"),
                )
        observe(sum(result.paths.values()))


def check_transition(
    reaction: str, other_role: str, readings: Readings, oracle: Oracle
) -> tuple[list[tuple[str, object]], str | None]:
    """Execute one symbolic path of a transition, assuming that the invariant holds before it.

    Return the labelled values to display, and the first violated conjunct, if any.

    Broker `me` performs the transition named `reaction`. `other_role` relates the second broker to
    it: SENDER sent the heartbeat that `me` receives, FOLLOWER has `me` as its next hop, and
    RECEIVER has yet to get a heartbeat from `me`. `now` is the current round, and `misses` the
    number of missed rounds that a broker tolerates.
    """
    now = cast(int, oracle.symbol("now"))
    misses = cast(int, oracle.symbol("misses"))
    oracle.assume_at_most(1, misses)
    me = symbolic_broker(oracle, ME, OTHER)
    other = symbolic_broker(oracle, OTHER, ME)
    details: list[tuple[str, object]] = [("now", now), ("misses", misses), ("before", me.member)]
    # A heartbeat that `me` has sent and that is not yet received.
    in_flight = Heartbeat(oracle.pick(LEADER_NAMES), now) if other_role == RECEIVER else None
    # Assume the invariant before the step. A receiver's own state plays no part in it.
    if other_role != RECEIVER:
        details.append((other_role, other.member))
        oracle.assume(round_violation(other, now) is None)
    if other_role == FOLLOWER:
        oracle.assume(other.member.hop == ME and rank_violation(other, me, now) is None)
    oracle.assume(
        round_violation(me, now) is None
        and (in_flight is None or sender_violation(me, in_flight, now) is None)
    )
    i = me.member
    if reaction == RECEIVE_HEARTBEAT:
        beat = Heartbeat(oracle.pick(LEADER_NAMES), now)
        details.append(("hears", beat))
        oracle.assume(other_role != SENDER or sender_violation(other, beat, now) is None)
        # Only an accepted heartbeat is of interest. `me` then follows its sender, and relays it.
        oracle.assume(i.takes(beat, now, misses, readings))
        after = TimedMember(i.follows(beat, OTHER), oracle.symbol("later"))
        in_flight = in_flight or beat
        # This acceptance is later than every earlier one.
        oracle.assume_at_most(me.accepted_at + 1, after.accepted_at)
        oracle.assume_at_most(other.accepted_at + 1, after.accepted_at)
    elif reaction == START_ROUND:
        # Only a leader, which has no next hop, starts a round, and only once per period.
        oracle.assume(i.hop is None and i.newest < now)
        after = me._replace(member=i.begins(now))
        in_flight = in_flight or Heartbeat(i.leader, now)
    elif reaction == BECOME_LEADER:
        oracle.assume(i.hop is not None and i.missed > misses)
        # `stands` makes the broker a leader.
        after = me._replace(member=i.stands(now))
    else:
        # NEXT_PERIOD: time passes for both brokers.
        after = end_period(me, now, misses, oracle)
        other = end_period(other, now, misses, oracle)
        now += 1
    details.append(("after", after.member))
    violations = [round_violation(after, now)]
    if in_flight is not None:
        violations.append(sender_violation(after, in_flight, now))
    if other_role == SENDER:
        violations.append(rank_violation(after, other, now))
    if other_role == FOLLOWER:
        violations.append(rank_violation(other, after, now))
    return details, next(filter(None, violations), None)


def symbolic_broker(oracle: Oracle, name: BrokerId, hop: BrokerId) -> TimedMember:
    """Return an arbitrary broker that leads, follows `hop` or follows a third broker."""
    leader = oracle.pick(LEADER_NAMES)
    hops = (None, hop, BrokerId("b7"))
    newest = cast(int, oracle.symbol(f"the newest round of {name}"))
    missed = cast(int, oracle.symbol(f"missed by {name}"))
    oracle.assume_at_most(0, missed)
    member = Member(me=name, leader=leader, hop=oracle.pick(hops), newest=newest, missed=missed)
    return TimedMember(member, oracle.symbol(f"when {name} took it"))


def end_period(timed: TimedMember, now: int, misses: int, oracle: Oracle) -> TimedMember:
    """Return the broker's state in the next heartbeat period.

    Abandon the symbolic path if the broker must first start a round or an election. `now` is the
    current round, and `misses` the number of missed heartbeats tolerated.
    """
    member = timed.member
    # A leader has no next hop. It must have started this round, and never misses one.
    oracle.assume(member.newest == now if member.hop is None else member.missed <= misses)
    if member.hop is None:
        return timed
    return timed._replace(member=replace(member, missed=member.missed + 1))
