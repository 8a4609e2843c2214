"""A scenario as a transition system: steps of nodes and links, moves, and the radio."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import replace
from functools import partial
from typing import Any

from roamcheck.model.compiler.execution import Outcome, StepExecution
from roamcheck.model.compiler.hints import ReductionHints
from roamcheck.model.compiler.layout import BUDGET, GROUND, Channel, SlotName
from roamcheck.model.compiler.steps import SlotValues
from roamcheck.model.interface import (
    Disabled,
    Footprint,
    Layout,
    Model,
    Slot,
    SlotSpec,
    Step,
    StepContext,
    StepKind,
    Value,
    extend,
)
from roamcheck.model.scenario import Scenario
from roamcheck.spec.messages import EVENTFUL, Earlier, Frame, kind
from roamcheck.spec.properties import PROPERTIES
from roamcheck.spec.pubsub import Due

from .action import Happening
from .budget import Claim
from .commutativity import narrows, unordered
from .initial import initial_state
from .moves import moves, turn
from .overlay import Overlay
from .properties import bind
from .rounds import Round, Rounds
from .world import World

# ---- steps -----------------------------------------------------------------------------------


def steps(w: World) -> Iterator[Step]:
    """Those of nodes and links, the moves, and what the radio does."""
    for way in w.channels:
        yield from w.deliver(way)
    for way in w.return_channels:
        yield from w.return_message(way)
    for way in w.doubted:
        yield from acknowledge(w, way)
        yield from doubt(w, way)
    for way in w.half_open_ends:
        yield from w.detect_disconnect(way)
    for step in by_itself(w):
        yield from moved(w, step.happening, step.claim, step.quiet, step.kind)
    for way in w.channels if w.framed else ():
        yield from timeout_of(w, way)
    for one, claim, quiet in moves(w):
        yield from moved(w, one, claim, quiet)
    for way in w.channels if w.assume.radio != "reliable" else ():
        yield from lose(w, way)
    for way in w.channels if w.framed and w.scenario.free.repeats else ():
        yield from timeout_of(w, way, early=True)


def by_itself(w: World) -> Iterator[Round]:
    """What the overlay does by itself."""
    if w.scenario.overlay is not None:
        yield from Rounds(w).steps()
    elif w.protocol.migrate is not None:
        yield from (Round(turn(w, b), StepKind.PROTOCOL) for b in w.broker)


def moved(
    w: World,
    one: Happening,
    claim: Claim | None,
    quiet: bool = False,
    kind: StepKind = StepKind.ENVIRONMENT,
) -> Iterator[Step]:
    """A move, or what the overlay does by itself."""
    if one.ever is None:
        why = Disabled(str(one.happens(w.net.ground)), permanent=True)
        return iter([Step(one.action, one.arguments, kind, lambda at: why)])
    if not w.broker:
        return iter([unnoticed(w, one, claim, quiet, kind)])
    found = w.change_steps(
        one.action,
        one.arguments,
        kind,
        one.asks,
        one.happens,
        claim,
        serves=GROUND if kind is StepKind.PROTOCOL else None,
        awaited_ends=one.waits,
        deferred_reason=one.later,
        max_accesses=w.change_accesses(
            one.ever, () if one.asks == GROUND else w.places(str(one.asks))
        ),
    )
    return (replace(step, only_when_quiescent=quiet) for step in found)


def unnoticed(w: World, one: Happening, claim: Claim | None, quiet: bool, kind: StepKind) -> Step:
    """The same where there is nobody but the overlay."""
    ground = w.slot[GROUND]

    def act(at: StepContext) -> Disabled | None:
        change = one.happens(at[ground])
        if isinstance(change, str):
            return Disabled(change)
        at[ground] = change.ground
        return None

    claims = None if claim is None else (w.slot[BUDGET], claim)
    serves = ground if kind is StepKind.PROTOCOL else None
    touches = Footprint(reads=(ground,))
    return Step(one.action, one.arguments, kind, act, touches, claims, serves, quiet)


def acknowledge(w: World, way: Channel) -> Iterator[Step]:
    """in-flight = doubtful: u learns that z has handled what it sent last."""
    u, z = way
    slot, ends = ("in doubt", *way), (("from", z), ("to", u))
    learn = lambda at, _: iter([Outcome({}, {})])  # noqa: E731
    yield from w.make_steps("acknowledge", ends, StepKind.PROTOCOL, learn, takes=slot, serves=slot)


def doubt(w: World, way: Channel) -> Iterator[Step]:
    """in-flight = doubtful: u has lost its link to z before it learned that, and takes what z
    has handled for undelivered.
    """
    u, z = way

    def act(at: SlotValues, head: Any) -> Iterator[Outcome | Disabled]:
        if at[u].linked(z):
            yield Disabled(f"{u} has lost its link to {z}")
            return
        scene = StepExecution(w, at)
        scene.call(u, "returned", z, head)
        yield from (after.outcome() for after in scene.deliver_synchronous())

    ends, slot = (("from", z), ("to", u)), ("in doubt", *way)
    yield from w.make_steps(
        "doubt", ends, StepKind.PROTOCOL, act, w.handler_accesses(u), slot, slot
    )


def timeout_of(w: World, way: Channel, early: bool = False) -> Iterator[Step]:
    """timeout(u → v): nothing of the link is under way, and u sends again what v has not
    acknowledged.  repeat(u → v): its timer runs out too early.
    """
    (u, v), back = way, way[::-1]

    def act(at: SlotValues, _: Any) -> Iterator[Outcome | Disabled]:
        scene, line = StepExecution(w, at), at[u].line(v)
        waits = line.unacknowledged if early else line.due
        if not waits or (u not in w.broker and not at[u].linked(v)):
            what = f"{u} waits for {v} to acknowledge something"
            yield Disabled(what if early else f"something on the link from {u} to {v} was lost")
        elif at.get(("fallen", *way)):
            yield Disabled(f"the link between {u} and {v} is up")
        elif not early and (at[way] or at[back]):
            yield Disabled(f"nothing of the link between {u} and {v} is under way")
        else:
            scene.call(u, "timeout", v)
            if not early:
                scene.call(u, "noted", Due(v, False))
            yield scene.outcome()

    action, ends = "repeat" if early else "timeout", (("from", u), ("to", v))
    kind, claim = (StepKind.LOSS, Claim(costs="repeats")) if early else (StepKind.PROTOCOL, None)
    reads: list[SlotName] = [u, ("fallen", *way)] if early else [u, way, (v, u)]
    serves = None if early else u
    yield from w.make_steps(action, ends, kind, act, (reads, [way]), None, serves, claim)


def lose(w: World, way: Channel) -> Iterator[Step]:
    """lose(u → v): the head of the channel is lost; under radio = detected a broker u learns of
    it.  On an acknowledged link, the timer of whoever waits for it will run out.
    """
    (u, v), lossy = way, w.assume.lossy
    learns = w.assume.radio == "detected" and u in w.broker and w.protocol.queues
    learns = learns and not w.framed

    def act(at: SlotValues, head: Any) -> Iterator[Outcome | Disabled]:
        inner = kind(head.message if isinstance(head, Frame | Earlier) else head)
        if at.get(("fallen", *way)):
            yield Disabled(f"the link between {u} and {v} is up")
        elif lossy and inner not in lossy:
            yield Disabled(f"{inner} may be lost")
        else:
            scene = StepExecution(w, at)
            if w.framed:
                one, other = way if isinstance(head, Frame) else way[::-1]
                scene.call(one, "noted", Due(other, True))
            elif learns:
                scene.return_to_sender(u, v, head)
            yield from (after.outcome() for after in scene.deliver_synchronous())

    reads, appends = w.handler_accesses(u) if learns else ([*way] if w.framed else [], [])
    touched = [("fallen", *way), *reads], [("back", *way), *appends]
    ends, claim = (("from", u), ("to", v)), Claim(costs="losses")
    yield from w.make_steps("lose", ends, StepKind.LOSS, act, touched, way, None, claim)


# ---- all together ----------------------------------------------------------------------------


def called(w: World, name: SlotName) -> str:
    """A slot's name."""
    match name:
        case str():
            return name
        case (u, v):
            return f"{u}→{v}"
        case ("fallen", u, v):
            return f"fallen {u}–{v}"
        case (what, u, v):
            return f"{'returned' if what == 'back' else what} {u}→{v}"
    return "(overlay)" if name == GROUND else "(environment)"


def adds(w: World, name: SlotName) -> Any:
    """How words are added to a slot."""
    if name in w.nodes:
        return partial(w.append_to_node, name)
    return latest if name[0] == "in doubt" else extend


def idle(w: World, slot: Slot, value: Value) -> bool:
    """Nothing is owed there."""
    if isinstance(value, Overlay):
        return value.idle
    if isinstance(value, tuple | bool):
        return not value
    return not (w.framed and w.names[slot] in w.nodes and due(value))


def spent(w: World, values: tuple[Value, ...]) -> bool:
    """Every move has fired and every free budget of the environment is used."""
    (budget,) = values
    fired = len(budget.fired) == len(w.scenario.moves)  # type: ignore[attr-defined]
    return fired and budget.spent(w.rules.readings.losses_left)  # type: ignore[attr-defined]


def build(w: World, properties: Collection[str] | None = None) -> Model:
    """The transition system, asked the named properties (default: all that apply)."""
    all_steps = tuple(steps(w))
    return Model(
        w.scenario.name,
        Layout(tuple(SlotSpec(called(w, name), adds(w, name)) for name in w.names)),
        (initial_state(w),),
        all_steps,
        tuple(bind(w, tuple(PROPERTIES if properties is None else properties))),
        partial(idle, w),
        (w.budget,),
        partial(spent, w),
        hints=ReductionHints(w.dynamic_footprints, narrows(w, all_steps), partial(unordered, w)),
        unfair_slots=frozenset(w.slot["fallen", *way] for way in w.half_open_ends),
        bound=bound(w.scenario),
    )


def bound(scenario: Scenario) -> str | None:
    """How far the model goes."""
    periods = 0 if scenario.overlay is None else scenario.overlay.periods
    return f"the first {periods} periods" if periods else None


def due(value: Any) -> bool:
    """A timer is going to run out there."""
    if hasattr(value, "lines"):
        return any(line.due for _, line in value.lines)
    return hasattr(value, "line") and value.line.due


def latest(value: Value, words: tuple[Any, ...]) -> Value:
    """What was handled last is in doubt, if it is of the kind that comes back."""
    return words[-1:] if isinstance(words[-1], EVENTFUL) else ()
