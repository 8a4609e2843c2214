"""Check the inductive step of a proof: that every transition of a protocol preserves an invariant.

The induction hypothesis is a property plus auxiliary invariants (`STRENGTHENING`). Each transition
is executed symbolically from every state of a `Universe`, a small network with symbolic numbers. A
path that breaks the hypothesis is a counterexample to induction. Before it is reported, it is
replayed with concrete integers.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, cast

from roamcheck.checker.papers.solver import Undecided
from roamcheck.model.compiler.layout import Channel
from roamcheck.model.interface import Disabled, Model, Slot, State, Step, StepContext, fire
from roamcheck.model.papers.layout import ScenarioLayout
from roamcheck.model.papers.overlay import Overlay
from roamcheck.model.papers.properties import predicates
from roamcheck.nodes.violation import Violation
from roamcheck.spec import properties as p
from roamcheck.spec.messages import (
    Bmig,
    Bquery,
    Bsub,
    Filters,
    Message,
    Mig,
    Pub,
    Rep,
    Sub,
    SubscriberId,
    Uns,
    kind,
)
from roamcheck.spec.state import Broker, Subscriber

from .symbolic import Infeasible, Oracle, concrete, paths
from .universe import LocalStep, SlotMap, StepInput, Universe

WELL_FORMED = "well-formed"
ONE_NEXT_HOP = "one-next-hop"
TIMESTAMP_BOUND = "timestamp-bound"
MONOTONE = "timestamps-never-go-back"
LOCAL_PROPERTIES = (WELL_FORMED, ONE_NEXT_HOP, TIMESTAMP_BOUND, MONOTONE)
RAISED = "the step raises no exception"

STRENGTHENING: Mapping[str, tuple[str, ...]] = {
    WELL_FORMED: (
        ("subscribers send only SUB, UNS and MIG about themselves; publishers send only PUB"),
        (
            "subscribers receive only PUB, REP and FILTERS; only PUB and REP are returned to"
            " their sender; brokers do not send FILTERS to each other"
        ),
        "a subscriber's filters and its current or last broker exist",
    ),
    ONE_NEXT_HOP: ("well-formed",),
    TIMESTAMP_BOUND: (
        "well-formed",
        (
            "in every in-flight SUB, UNS, MIG, BMIG, BQUERY and BSUB, the t of subscriber s"
            " is at most the send counter of s"
        ),
        "in-flight hop counts are at least 0, and at least 1 for subscribers in BMIG and BSUB",
        "the send counter of s is non-negative and never decreases",
    ),
    MONOTONE: ("well-formed",),
}
LINK_ASSUMPTION = "messages arrive only over links that are up: a link that goes down is emptied"

# The name of a property, and a violation of it or of its auxiliary invariants.
PropertyViolation = tuple[str, Violation]


@dataclass(frozen=True)
class StepEffect:
    """The slot values before and after a step, and the messages that it sent."""

    slot_map: SlotMap
    step: Step
    before: Mapping[Slot, Any]
    after: StepContext


@dataclass(frozen=True)
class StepCounterexample:
    """A counterexample to induction: a concrete step that breaks the induction hypothesis."""

    property: str
    violates_property: bool  # False if only an auxiliary invariant is violated
    reaction: str
    violation: Violation
    model: Model
    step: Step
    assumptions: Mapping[str, str]
    slots: tuple[Slot, ...]  # the slots that the step touches
    message: Message | None
    before: State
    after: State


@dataclass(frozen=True)
class LinkCounterexample:
    """A counterexample to induction for an invariant of two adjacent brokers, as lines of text."""

    property: str
    violates_property: bool
    reaction: str
    violation: Violation
    lines: tuple[str, ...]


@dataclass
class InductionResult:
    """The path counts and counterexamples of the inductive step over one universe."""

    paths: dict[str, int] = field(default_factory=dict)  # by reaction
    # The first counterexample for each (property, kind of transition, violated conjunct).
    counterexamples: dict[tuple[str, str, str], StepCounterexample | LinkCounterexample] = field(
        default_factory=dict
    )
    queries: int = 0


# ---- the induction hypothesis --------------------------------------------------------------------


def step_violations(effect: StepEffect, properties: Sequence[str]) -> Iterator[PropertyViolation]:
    """Yield the violations of `properties` after a step, assuming that they held before it.

    Works on both symbolic and concrete integers.

    Each is a (property name, violation) pair. Only the brokers and subscribers that the step
    accessed, and the messages that it sent, are checked.
    """
    layout = effect.slot_map.layout
    declared = effect.slot_map.declared
    channels = effect.slot_map.channels
    for b, slot in layout.broker.items():
        if slot in effect.after:
            yield from broker_violations(
                effect,
                before=effect.before[slot],
                after=effect.after[slot],
                declared=declared,
                properties=properties,
                was_erased=is_volatile_crash(effect.step, b),
            )
    for slot in layout.subscriber.values():
        if slot in effect.after:
            yield from subscriber_violations(
                effect.before[slot], effect.after[slot], declared, properties
            )
    # How many messages each subscriber has sent after the step. None of its sequence numbers may be
    # higher.
    clocks = {
        s: effect.after.get(slot, effect.before[slot]).sent for s, slot in layout.subscriber.items()
    }
    for slot, messages in effect.after.sent.items():
        # Only channels, and the queues of messages that a failed link returns, are checked.
        if slot not in channels and slot not in effect.slot_map.returned:
            continue
        for m in messages:
            if WELL_FORMED in properties and (
                violation := p.well_formed_channel((m,), declared, layout.rules)
                or misrouted_message(m, channels.get(slot), layout)
            ):
                yield WELL_FORMED, violation
            if TIMESTAMP_BOUND in properties and (violation := message_bound_violation(m, clocks)):
                yield TIMESTAMP_BOUND, violation


def is_volatile_crash(step: Step, b: str) -> bool:
    """Return whether the step erases the state of broker `b`."""
    return (
        step.action == "crash"
        and dict(step.arguments)["state"] == "volatile"
        and dict(step.arguments)["broker"] == b
    )


def broker_violations(
    effect: StepEffect,
    before: Broker,
    after: Broker,
    declared: p.DeclaredNames,
    properties: Sequence[str],
    was_erased: bool,
) -> Iterator[PropertyViolation]:
    """Yield the violations in a broker's new state, skipping fields that the step left alone.

    Each is a (property name, violation) pair. `declared` holds the valid names. `was_erased` says
    that the step is a crash that wipes this broker, so its timestamps may go back. T_i(s).t is the
    sequence number that broker i stores for subscriber s.
    """
    # Skip the tables that the step left alone. Reading a symbolic table branches on its contents,
    # which multiplies the paths.
    unchanged = {
        name: ()
        for name in ("routing", "timestamps", "queues")
        if getattr(after, name) is getattr(before, name)
    }
    changed = replace(after, **cast(Any, unchanged))
    layout = effect.slot_map.layout
    if WELL_FORMED in properties and (
        violation := p.well_formed_broker(changed, declared, layout.rules)
    ):
        yield WELL_FORMED, violation
    if (
        ONE_NEXT_HOP in properties
        and "routing" not in unchanged
        and p.one_next_hop(before) is None
        and (violation := p.one_next_hop(after))
    ):
        yield ONE_NEXT_HOP, violation
    # The remaining two properties concern only the broker's timestamps.
    if "timestamps" in unchanged:
        return
    for s, slot in layout.subscriber.items():
        if TIMESTAMP_BOUND in properties:
            # The subscriber's state after the step, whose send counter is the bound.
            clock = effect.after.get(slot, effect.before[slot])
            if violation := p.timestamp_bound(changed, clock):
                yield TIMESTAMP_BOUND, violation
        if MONOTONE in properties and not was_erased and after.stamp(s).t < before.stamp(s).t:
            details = (
                ("broker", str(before.me)),
                ("subscriber", str(s)),
                ("T_i(s).t", f"{before.stamp(s).t} → {after.stamp(s).t}"),
            )
            yield MONOTONE, Violation("T_i(s).t never decreases", details)


def subscriber_violations(
    before: Subscriber, after: Subscriber, declared: p.DeclaredNames, properties: Sequence[str]
) -> Iterator[PropertyViolation]:
    """Yield the violations in a subscriber's new state.

    Each is a (property name, violation) pair, for one of `properties`. `declared` holds the valid
    names of filters and brokers.
    """
    if WELL_FORMED in properties:
        # The identity test avoids reading unchanged filters, which would branch the symbolic path.
        if after.wants is not before.wants and not declared.filters.issuperset(after.wants):
            yield (
                WELL_FORMED,
                Violation(
                    "a subscriber wants filters that exist",
                    (("subscriber", before.me), ("wants", ", ".join(after.wants))),
                ),
            )
        if after.broker is not None and after.broker not in declared.brokers:
            yield (
                WELL_FORMED,
                Violation(
                    "a subscriber is at a broker that exists",
                    (("subscriber", before.me), ("broker", after.broker)),
                ),
            )
    if TIMESTAMP_BOUND in properties and after.sent < before.sent:
        yield (
            TIMESTAMP_BOUND,
            Violation(
                "the send counter of s never decreases",
                (("subscriber", before.me), ("sent", f"{before.sent} → {after.sent}")),
            ),
        )


def misrouted_message(
    m: Message, channel: Channel | None, layout: ScenarioLayout
) -> Violation | None:
    """Return a violation if message `m` is not allowed on `channel`, a (sender, receiver) pair.

    `channel` is None for a message that a failed link returns to its sender. The check is an
    auxiliary invariant in the proof of `well-formed`.
    """
    if channel is None:
        is_allowed = isinstance(m, Pub | Rep)
    elif channel[0] in layout.publisher:
        # `sent_for` lists the intended subscribers, which only a broker fills in.
        is_allowed = isinstance(m, Pub) and not m.sent_for
    elif channel[0] in layout.subscriber:
        # A subscriber speaks only for itself, unless the protocol's messages are anonymous.
        is_allowed = isinstance(m, Sub | Uns | Mig) and (
            m.subscriber == channel[0] or not layout.rules.names_subscribers
        )
    elif channel[1] in layout.subscriber:
        is_allowed = isinstance(m, Pub | Rep | Filters)
    else:
        # The channel connects two brokers.
        is_allowed = type(m) in layout.protocol.handlers
    if is_allowed:
        return None
    u, v = channel if channel is not None else ("a link", "the sender")
    return Violation(
        "the message is allowed on its channel", (("from", u), ("to", v), ("message", kind(m)))
    )


def message_bound_violation(m: Message, clocks: Mapping[SubscriberId, int]) -> Violation | None:
    """Check the numbers in message `m`, and return a violation or None.

    No hop count may be too low. No sequence number may exceed its subscriber's send counter in
    `clocks`. The proof of `timestamp-bound` needs this auxiliary invariant.
    """
    for s, t, h, min_hops in message_timestamps(m):
        if t > clocks[s]:
            return Violation(
                "an in-flight t is at most the send counter of s",
                (("subscriber", s), ("t", str(t)), ("sent", str(clocks[s]))),
            )
        if h < min_hops:
            return Violation(
                f"an in-flight hop count is at least {min_hops}", (("subscriber", s), ("h", str(h)))
            )
    # These two messages also count their own hops, apart from those in their timestamps.
    if isinstance(m, Bmig | Bsub) and m.h < 0:
        return Violation("an in-flight hop count is at least 0", (("h", str(m.h)),))
    return None


def message_timestamps(m: Message) -> Iterator[tuple[SubscriberId, int, int, int]]:
    """Yield (subscriber, sequence number, hop count, least valid hop count) for every timestamp in
    the message.
    """
    match m:
        case Sub(_, s, t, h) | Uns(_, s, t, h) | Mig(s, _, t, h) | Bquery(s, t, h):
            yield s, t, h, 0
        case Bmig(children, others, _):
            for s, t, h in (*children, *others):
                yield s, t, h, 1
        case Bsub(s, _, stamp, _):
            yield s, stamp.t, stamp.h, 1


# ---- the induction -------------------------------------------------------------------------------


def induct(
    universe: Universe,
    properties: Sequence[str],
    oracle: Oracle | None = None,
    observe: Callable[[int], None] = lambda paths: None,
    result: InductionResult | None = None,
) -> InductionResult:
    """Check every symbolic path of every transition in the universe. Raises Undecided.

    `result` is updated in place, so it survives a timeout. A reused oracle keeps its query cache.

    `universe` supplies the steps and their symbolic inputs. `result` gets the number of paths per
    kind of transition, and the first counterexample for each property, kind and conjunct. `observe`
    is called now and then with the number of paths so far.
    """
    result = result or InductionResult()
    oracle = oracle or Oracle()
    queries_before = oracle.queries
    for local in universe.local_steps:
        # The broker topologies in which the step is enabled, one for each distinct behaviour.
        overlays = universe.overlays_for(local.step)
        if not overlays:
            continue
        run = partial(execute_step, universe, local, overlays=overlays, properties=properties)
        for outcome in paths(run, oracle):
            # The step is disabled on this path.
            if outcome is None:
                continue
            frame, violations = outcome
            name = transition_label(local.step, frame.head, universe.layout)
            result.paths[name] = result.paths.get(name, 0) + 1
            for failed, violation in violations:
                key = failed, name, violation.conjunct
                if key not in result.counterexamples:
                    result.counterexamples[key] = confirm_counterexample(
                        universe,
                        frame,
                        oracle,
                        failed=failed,
                        violation=violation,
                        reaction=name,
                        properties=properties,
                    )
            if sum(result.paths.values()) % 500 == 0:
                observe(sum(result.paths.values()))
    result.queries = oracle.queries - queries_before
    return result


def execute_step(
    universe: Universe,
    local: LocalStep,
    oracle: Oracle,
    overlays: Sequence[Overlay],
    properties: Sequence[str],
) -> tuple[StepInput, list[PropertyViolation]] | None:
    """Execute one symbolic path of a step; return its input and violations, or None if disabled.

    `oracle` selects the path, including which of the broker topologies `overlays` it starts in. An
    exception in the handler counts as a violation of all `properties`.
    """
    frame = universe.step_input(local, oracle, overlays)
    if frame is None:
        return None
    try:
        context = StepContext(((slot, frame.values[slot]) for slot in frame.reads), frame.head)
        disabled = local.step.act(context)
    # These come from the symbolic execution itself, and are no fault of the handler.
    except Infeasible, Undecided:
        raise
    except Exception as error:  # raised by the handler under proof
        return frame, [
            (name, Violation(RAISED, (("raised", type(error).__name__),))) for name in properties
        ]
    if disabled is not None:
        return None
    effect = StepEffect(universe.slot_map, local.step, frame.values, context)
    return frame, list(step_violations(effect, properties))


def transition_label(step: Step, head: Message | None, layout: ScenarioLayout) -> str:
    """Name the kind of transition, such as "SUB from a broker" or "crash volatile".

    `head` is the message that the step consumes, if any.
    """
    arguments = dict(step.arguments)
    if head is None:
        # Attaching and detaching a publisher are counted apart from the same moves of a subscriber.
        # Only a crash has the argument "state", such as "volatile".
        client = (
            "publisher" if step.action in ("attach", "detach") and "publisher" in arguments else ""
        )
        return " ".join(filter(None, (step.action, arguments.get("state", client))))
    if step.action != "deliver":
        return f"{step.action} {kind(head)}"
    if arguments["to"] in layout.subscriber:
        return f"{kind(head)} to a subscriber"
    if arguments["from"] in layout.subscriber:
        return f"{kind(head)} from its subscriber"
    if arguments["from"] in layout.publisher:
        return f"{kind(head)} from its publisher"
    return f"{kind(head)} from a broker"


def confirm_counterexample(
    universe: Universe,
    frame: StepInput,
    oracle: Oracle,
    failed: str,
    violation: Violation,
    reaction: str,
    properties: Sequence[str],
) -> StepCounterexample:
    """Replay the current symbolic path with concrete integers, and return the counterexample.

    On that path, a transition of kind `reaction` broke the property `failed`, one of `properties`.
    `frame` is the step's symbolic input, and `oracle` must still be on the path. Raises Undecided
    if the violation is not reproduced.
    """
    solution = oracle.solution()
    values = {slot: concrete(value, solution) for slot, value in frame.values.items()}
    head = concrete(frame.head, solution)
    step = frame.local.step
    model = universe.model
    if frame.takes is not None:
        values[frame.takes] = (head,)
    before = universe.state(values)
    counterexample = partial(
        StepCounterexample,
        property=failed,
        reaction=reaction,
        model=model,
        step=step,
        assumptions=universe.assumptions,
        slots=touched_slots(frame),
        message=head,
        before=before,
    )
    # A step that raises has no next state, so it is reported without a replay.
    if violation.conjunct == RAISED:
        return counterexample(violates_property=True, violation=violation, after=before)
    after = fire(model, step, before)
    # `fire` returns only the next state. A second run records the accessed slots and sent messages.
    context = StepContext(((slot, before[slot]) for slot in frame.reads), head)
    if isinstance(after, Disabled) or step.act(context) is not None:
        raise Undecided(f"{step}: a counterexample to induction cannot be fired")
    effect = StepEffect(universe.slot_map, step, dict(enumerate(before)), context)
    reproduced = next(
        (
            candidate
            for prop, candidate in step_violations(effect, properties)
            if (prop, candidate.conjunct) == (failed, violation.conjunct)
        ),
        None,
    )
    if reproduced is None:
        raise Undecided(
            f"{step}: a counterexample to induction is not reproduced by concrete replay:"
            f" {violation}"
        )
    # Find out whether the property itself fails, or only an auxiliary invariant. MONOTONE
    # (timestamps never decrease) is about steps, so it cannot be evaluated on a state.
    violates_property = failed == MONOTONE or any(
        predicate.check(tuple(after[slot] for slot in predicate.reads)) == reproduced
        for predicate in predicates(universe.layout, failed)
    )
    return counterexample(violates_property=violates_property, violation=reproduced, after=after)


def touched_slots(frame: StepInput) -> tuple[Slot, ...]:
    """Return the slots that a step reads or consumes from."""
    consumed = () if frame.takes is None else (frame.takes,)
    return tuple(dict.fromkeys((*consumed, *frame.reads)))
