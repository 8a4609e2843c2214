"""A network of nodes, closed into a transition system: every order of deliveries and moves.

Each node is a slot, and so is each direction of a link.  A step is one node's reaction, or a move.
What a step touches follows from who may ever be linked with whom.  Where a step can end in several
ways, because a node has several answers, there is a step for each way; and one for each message
that may arrive next, where a link is in no order.  `many` is how many, and TooFew says that there
are more.

One file, since it is the list of all that can happen.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from dataclasses import fields, replace
from functools import cache, cached_property, lru_cache, partial
from types import MappingProxyType
from typing import Any

from roamcheck.model.interface import (
    Disabled,
    Footprint,
    Layout,
    Model,
    Slot,
    Step,
    StepContext,
    StepKind,
    Value,
)
from roamcheck.model.network import (
    ALL,
    Change,
    Crash,
    Move,
    Network,
    Never,
    Restart,
    Tell,
    Walk,
    change_of,
)
from roamcheck.spec.errors import (
    HandlerError,
    ModelError,
    RebuildModel,
)
from roamcheck.spec.identity import ExactTuple, distinct, identity, is_same, memoize
from roamcheck.spec.node import Place

from .budget import Left, Takes
from .channels import Gone, different, in_words
from .dialling import Queue, serve
from .execution import Outcome, Scene
from .hints import ReductionHints
from .layout import GROUND, LEFT, ORIGIN, Name, Places, Touched, Way, without_origin


class TooFew(RebuildModel):
    """There are so many of something, by its name in `many`, and fewer steps for it."""


# Other modules recognize built-in steps by these actions, so such a function move gets a suffix.
RESERVED_ACTIONS = ("deliver", "lose", "timeout", "notice", "relink", "repeat", "doubt", "hear")
MOVE_SUFFIX = " (move)"
RECENT = 100_000  # outcomes of a step that are remembered
Here = Mapping[Name, Any]  # what a step sees, by name
Act = Callable[[Here, Any], Iterator[Outcome | Disabled]]
Outcomes = tuple[Outcome | Disabled, ...]
BranchLimits = Mapping[str, int]  # by action, in how many ways it can end; and one for WORDS
WORDS = "different messages on a link in no order"
# Keys of `many` that force one of the two encodings of unlimited duplicates; see `Closing.stays`.
EXPLICIT, PERSISTENT = "explicit duplicates", "persistent messages"
FORGETS = "moves that reset a node"  # in `many` once such a move has needed the ORIGIN slot
ONE: BranchLimits = MappingProxyType({})


class NetworkCompiler(Places):
    """The steps of a network."""

    def __init__(self, net: Network, many: BranchLimits = ONE, relinks: bool = False) -> None:
        super().__init__(net, relinks, FORGETS in many)
        self.many = many
        self.waited: dict[str, str] = {}  # waits that silence alone has ended: who, and for whom
        self.narrower: dict[Any, Any] = {}  # as in Promises

    @cached_property
    def stays(self) -> bool:
        """Whether messages stay on their channel after delivery, instead of being duplicated.

        That encoding has far fewer states. It is exact only while nothing observes whether a
        message has been delivered: fairness, quiescence, a link failure, a peer timer or
        `net.under_way`. The last two are detected during the search (`observe_channels`).
        """
        net = self.net
        if not self.channels_are_sets or EXPLICIT in self.many:
            return False
        observers = (net.at_rest, net.at_last, net.leads_to, net.rests, self.falls)
        return PERSISTENT in self.many or not any(observers)

    def observe_channels(self) -> None:
        """Have the model rebuilt with explicit duplicates, if it does not have them."""
        if self.stays and PERSISTENT not in self.many:
            raise TooFew(1, EXPLICIT)

    def steps(self) -> Iterator[Step]:
        """All of them, in a fixed order."""
        net = self.net
        for way in self.channels:
            yield from self.deliver(way)
        for way in self.back:
            yield from self.come_back(way)
        for way in self.fallen:
            yield from self.notice(way)
        for name in self.nodes:
            if self.has(name, "timers"):
                yield from self.timeout(name, early=False)
                if net.early:
                    yield from self.timeout(name, early=True)
            if self.relinks:
                yield from self.relink(name)
        yield from self.move_steps()
        for way in self.channels:
            if net.losses:
                yield from self.lose(way)
            if net.duplicates and not self.stays:
                yield from self.deliver(way, twice=True)

    def make_steps(
        self,
        action: str,
        arguments: tuple[tuple[str, str], ...],
        kind: StepKind,
        act: Act,
        touched: Touched = ([], []),
        takes: Name | None = None,
        serves: Name | None = None,
        claim: Callable[[Any], Any] | None = None,
    ) -> Iterator[Step]:
        """A step for each way in which `act` can end.  It may claim something of what is left."""

        def outcomes(seen: tuple[Any, ...]) -> Outcomes:
            head, values = seen[1], zip(seen[0], seen[2:], strict=True)
            at = {self.names[slot]: self.dressed(self.names[slot], value) for slot, value in values}
            return tuple(act(at, head))

        few = self.many.get(action, 1)
        if self.remembers and few > 1:
            outcomes = lru_cache(RECENT)(outcomes)  # for the other ways in which it can end

        def choose(choice: int, at: StepContext) -> Disabled | None:
            found = outcomes(ExactTuple((tuple(at), at.head, *at.values())))
            if len(found) > few:
                raise TooFew(len(found), action)
            one = found[choice] if choice < len(found) else Disabled("it can happen now")
            if isinstance(one, Disabled):
                return one
            if one.error is not None:
                raise one.error.with_traceback(None)
            for slot in at:
                at[slot] = self.bare(one.changed[self.names[slot]])
            for name, words in one.words.items():
                at.send(self.slot[name], *words)
            at.events = one.heard
            return None

        is_fair_loss = action == "lose" and self.net.losses == ALL
        # A message's class does not depend on its position in an unordered channel.
        subject = tuple(pair for pair in arguments if pair[0] != "which")

        def due(choice: int, at: StepContext) -> Hashable:
            one = outcomes(ExactTuple((tuple(at), at.head, *at.values())))[choice]
            detail = None if isinstance(one, Disabled) else one.due
            return ExactTuple(("deliver" if is_fair_loss else action, subject, detail))

        for choice in range(few):
            yield Step(
                action,
                (*arguments, ("way", str(choice + 1))) if choice else arguments,
                kind,
                partial(choose, choice),
                self.footprint(touched, takes),
                cost=None if claim is None else (self.slot[LEFT], claim),
                serves=None if serves is None else self.slot.get(serves),
                fairness_class=partial(due, choice),
                is_fair_loss=is_fair_loss,
                needs_effect=action == "deliver" and self.stays,
            )

    def footprint(self, touched: Touched, takes: Name | None = None) -> Footprint:
        """The slots of these names, if there are any."""
        reads = dict.fromkeys(self.slot[name] for name in touched[0] if name in self.slot)
        appends = sorted({self.slot[name] for name in touched[1] if name in self.slot})
        return Footprint(None if takes is None else self.slot[takes], tuple(reads), tuple(appends))

    # ---- messages --------------------------------------------------------------------------------

    def deliver(self, way: Way, twice: bool = False) -> Iterator[Step]:
        """deliver(u, v): v receives what u has sent; in order the first, or else any.

        `twice`: and it will arrive again.
        """
        (u, v), net = way, self.net
        stays, in_order = twice or self.stays, self.in_order and not twice

        def act(at: Here, word: Any) -> Iterator[Outcome | Disabled]:
            if at.get(("fallen", u, v)):
                yield Disabled(f"the link between {u} and {v} is up")
                return
            scene = Scene(self, at)
            if not in_order and not stays:
                scene.add(way, Gone(word))
            due = None if in_order and net.losses < ALL else word
            if not at[v].up:
                yield scene.outcome(due)
                return
            scene.arrived(u, v, word)
            if ("in doubt", u, v) in self.slot:
                scene.add(("in doubt", u, v), word)
            for after in scene.reacts(v, "receive", u, word):
                yield after.outcome(due)

        reads, appends = self.touches(v, u)
        kind = StepKind.LOSS if twice else StepKind.PROTOCOL
        action = "deliver again later" if twice else "deliver"
        touched = [*reads, ("fallen", u, v)], [*appends, ("in doubt", *way)]
        ends, claim = (("from", u), ("to", v)), self.spends("duplicates" * twice)
        if in_order:
            yield from self.make_steps(action, ends, kind, act, touched, way, way, claim)
        else:
            yield from self.one_of(way, action, kind, act, touched, way, claim)

    def lose(self, way: Way) -> Iterator[Step]:
        """lose(u, v): something that is under way is lost, and u may learn of it."""
        (u, v), told = way, self.net.loss_told

        def lost(scene: Scene, word: Any) -> Iterator[Outcome]:
            if told:
                scene.tell(u, "returned", v, word)
            yield from (after.outcome(word) for after in scene.settled())

        def act(at: Here, _: Any) -> Iterator[Outcome]:
            words = at[way]
            for k, word in enumerate(() if at.get(("fallen", u, v)) else words):
                if not k or not is_same(word, words[k - 1]):
                    scene = Scene(self, at)
                    scene.at[way] = words[:k] + words[k + 1 :]
                    yield from lost(scene, word)

        def act_on(at: Here, word: Any) -> Iterator[Outcome]:
            if not at.get(("fallen", u, v)):
                scene = Scene(self, at)
                scene.add(way, Gone(word))
                yield from lost(scene, word)

        reads, appends = self.touches(u) if told else ([], [])
        touched, ends = ([("fallen", u, v), *reads], appends), (("from", u), ("to", v))
        claim = self.spends("losses")
        if self.in_order:
            touched = [way, *touched[0]], appends
            yield from self.make_steps("lose", ends, StepKind.LOSS, act, touched, claim=claim)
        else:
            yield from self.one_of(way, "lose", StepKind.LOSS, act_on, touched, None, claim)

    def one_of(
        self,
        way: Way,
        action: str,
        kind: StepKind,
        act: Act,
        touched: Touched,
        serves: Name | None,
        claim: Callable[[Any], Any] | None,
    ) -> Iterator[Step]:
        """A step for each of the messages on a link that may come next.  Which one it is depends on
        what is there, and nothing else does.
        """
        few = 1 if self.in_order else self.many.get(WORDS, 1)
        slot, (reads, appends) = self.slot[way], touched

        def narrower(number: int, value: Any) -> Footprint | Disabled:
            words = different(value)[: 1 if self.in_order else None]
            if len(words) > few:
                raise TooFew(len(words), WORDS)
            if number >= len(words):
                return Disabled(f"so many messages are on their way to {way[1]}")
            return replace(narrow, message=words[number])

        def picks(number: int, at: Here, head: Any) -> Iterator[Outcome | Disabled]:
            if way not in at:  # as it was narrowed
                yield from act(at, head)
            elif isinstance(picked := narrower(number, at[way]), Disabled):
                yield picked
            else:
                yield from act(at, picked.message)

        narrow = self.footprint((reads, [*appends, way]))
        for number in range(few):
            ends = (("from", way[0]), ("to", way[1]), ("which", str(number + 1)))
            arguments = ends if number else ends[:2]
            touched, picked = ([*reads, way], [*appends, way]), partial(picks, number)
            for step in self.make_steps(
                action, arguments, kind, picked, touched, None, serves, claim
            ):
                self.narrower[step.action, step.arguments] = slot, partial(narrower, number)
                yield step

    def timeout(self, me: str, early: bool) -> Iterator[Step]:
        """timeout(me): a wait of this node is over.

        A wait for a neighbour ends once nothing is under way between the two, or `early`.
        """
        near = [way for v in self.ever[me] if v != me for way in ((me, v), (v, me))]
        ways = [way for way in near if way in self.slot]
        reads, appends = self.touches(me)

        def act(at: Here, _: Any) -> Iterator[Outcome]:
            for name in self.timers(at[me]):
                try:
                    yield from expire(at, name)
                except HandlerError as error:  # the node's other timers can still fire
                    yield Outcome(at, {}, name, error=error)

        def expire(at: Here, name: str) -> Iterator[Outcome]:
            busy = name != me and any(at[way] for way in ways if name in way)
            if busy:
                self.observe_channels()
                if not self.net.early:
                    self.waited[me] = name
            if busy == early:
                for after in Scene(self, at).reacts(me, "timeout", name):
                    yield after.outcome(name)

        def narrower(value: Value) -> Footprint | Disabled:
            waits = self.timers(self.dressed(me, value))
            if waits == {}:
                return Disabled(f"{me} waits for something")
            near = [way for way in ways if any(name != me and name in way for name in waits)]
            return self.footprint(([*reads, *near], appends))

        action, kind = (
            ("timeout too early", StepKind.LOSS) if early else ("timeout", StepKind.PROTOCOL)
        )
        claim, serves = self.spends("early" * early), None if early else me
        touched, who = ([*reads, *ways], appends), (("node", me),)
        for step in self.make_steps(action, who, kind, act, touched, serves=serves, claim=claim):
            self.narrower[step.action, step.arguments] = self.slot[me], narrower
            yield step

    # ---- links -----------------------------------------------------------------------------------

    def come_back(self, way: Way) -> Iterator[Step]:
        """return(u, v): u learns that something did not arrive at v."""
        u, v = way

        def act(at: Here, head: Any) -> Iterator[Outcome]:
            scene = Scene(self, at)
            scene.tell(u, "returned", v, head)
            yield from (after.outcome() for after in scene.settled())

        ends, back = (("from", v), ("to", u)), ("back", u, v)
        yield from self.make_steps(
            "return", ends, StepKind.PROTOCOL, act, self.touches(u), back, back
        )

    def notice(self, way: Way) -> Iterator[Step]:
        """notice(u, v): u notices that its link to v has fallen."""
        (u, v), flag = way, ("fallen", *way)
        not_yet = Disabled(f"{u} has yet to notice that its link to {v} has fallen")

        def act(at: Here, _: Any) -> Iterator[Outcome | Disabled]:
            if not at[flag]:
                yield not_yet
                return
            scene = Scene(self, {**at, flag: False})
            scene.hang_up([way])
            yield from (after.outcome() for after in scene.settled())

        reads, appends = self.touches(u)
        touched = [flag, *reads, way], [*appends, ("back", *way)]
        arguments, kind = self.noticing(way)
        for step in self.make_steps("notice", arguments, kind, act, touched, serves=flag):
            narrower = partial(noticed, step.footprint, not_yet)
            self.narrower[step.action, step.arguments] = self.slot[flag], narrower
            yield step

    def noticing(self, way: Way) -> tuple[tuple[tuple[str, str], ...], StepKind]:
        """The arguments and the kind of the step in which the fall of a link is noticed."""
        return (("node", way[0]), ("of", way[1])), StepKind.PROTOCOL

    def relink(self, me: str) -> Iterator[Step]:
        """relink(me): serve the node's first `Close` and `Open` request.

        The step reads the whole queue: whether a new request is dropped depends on what is pending,
        so serving does not commute with appending as it does on a channel.
        """
        requests, idle = ("wish", me, ""), Disabled(f"{me} has a pending Open or Close")

        def act(at: Here, _: Any) -> Iterator[Outcome | Disabled]:
            if not at[requests]:
                yield idle
                return
            down = [name for name in self.nodes if name in at and not at[name].up]
            change, rest = serve(me, at[requests], at[me].links, down)
            scene = Scene(self, {**at, requests: rest})
            if not scene.unnoticed(*change.falls, *change.opens):
                yield from (after.outcome() for after in scene.changes(change))

        @cache
        def narrower(queue: Queue) -> Footprint | Disabled:
            if not queue:
                return idle
            links = [(me, peer) for peers in queue[0] for peer in peers]
            reads, appends = self.touched(Change(falls=links, opens=links))
            return self.footprint(([requests, *reads], appends))

        for step in self.make_steps(
            "relink", (("node", me),), StepKind.PROTOCOL, act, self.everything()
        ):
            self.narrower[step.action, step.arguments] = self.slot[requests], narrower
            yield step

    # ---- moves -----------------------------------------------------------------------------------

    def spends(self, name: str) -> Takes | None:
        """Something happens once more that may happen so often; None where nobody counts."""
        return Takes(name) if name and getattr(self.net, name) < ALL else None

    def move_steps(self) -> Iterator[Step]:
        """Yield the steps of `settles`, `moves` and `may`.

        Traces, fairness and reductions identify a step by its action and arguments, so a move
        that looks like an earlier one gets its position as the extra argument `move`.
        """
        labels = set()
        for prefix, kind, moves in (
            ("settles ", StepKind.PROTOCOL, self.net.settles),
            ("", StepKind.ENVIRONMENT, self.moves),
            ("may ", StepKind.MAY, self.may),
        ):
            for index, move in enumerate(list[Any](moves)):
                action, arguments = label = move_label(move)
                claim = self.spends("at_most") if kind is StepKind.MAY else None
                is_numbered = label in labels
                if kind is StepKind.ENVIRONMENT:
                    claim = Takes(index, self.before[index])
                    is_numbered |= not isinstance(move, Move) or self.moves.index(move) != index
                if is_numbered:
                    arguments = (*arguments, ("move", f"{prefix}{index + 1}"))
                labels.add((action, arguments))
                if isinstance(move, Move) and kind is not StepKind.PROTOCOL:
                    act, touched = partial(self.move_outcomes, move), self.touched_by(move)
                    yield from self.make_steps(action, arguments, kind, act, touched, claim=claim)
                else:
                    asks, happens = self.asked_by(move), partial(self.evaluate_move, move)
                    yield from self.happening(action, arguments, kind, asks, happens, claim)

    def move_outcomes(self, move: Move, at: Here, _: object) -> Iterator[Outcome]:
        return (after.outcome() for after in self.played(move, Scene(self, at)))

    def touched_by(self, move: Move) -> Touched:
        """Return the slots that a built-in move reads, and those that it appends to."""
        if not isinstance(move, Crash | Restart):
            return self.touched(change_of(move))
        reads, appends = self.touches(move.who)
        return [*reads, ("wish", move.who, "") if isinstance(move, Crash) else ORIGIN], appends

    def played(self, move: Move, scene: Scene) -> Iterator[Scene]:
        """How a move can end; in no way where it cannot happen."""
        match move:
            case Restart(who) if not scene.at[who].up:
                scene.restarts(who)
                scene.at[who] = replace(scene.at[who], up=True)
                yield from scene.reacts(who, "start")
            case Tell(who) if scene.at[who].up:
                yield from scene.changes(change_of(move))
            case Crash(who) if scene.at[who].up:
                scene.at[who] = replace(scene.at[who], up=False)
                scene.at["wish", who, ""] = ()
                yield scene
            case Walk(who, leaves, joins) if scene.at[who].up:
                links, change = scene.at[who].links, change_of(move)
                possible = leaves in (None, *links) and joins not in links
                if possible and not scene.unnoticed(*change.falls, *change.opens):
                    yield from scene.changes(change)

    def evaluate_move(self, move: Callable[[Any], object], argument: object) -> Change | str:
        change = super().evaluate_move(move, argument)
        for name in change.forgets if isinstance(change, Change) else ():
            if name not in self.origin_nodes and self.depends_on_origin(name):
                raise TooFew(1, FORGETS)
        return change

    def happening(
        self,
        action: str,
        arguments: tuple[tuple[str, str], ...],
        kind: StepKind,
        asks: Name,
        happens: Callable[[Any], Change | str],
        claim: Callable[[Any], Any] | None = None,
        serves: Name | None = None,
        waits: Sequence[Way] | None = None,
        later: str = "it can happen now",
        ever: Touched | None = None,
    ) -> Iterator[Step]:
        """A change that follows from one slot.

        `waits` are ends of links whose fall has to be noticed before, if not those that it changes.
        `later` is to be said where a node does not take what it is told.  `ever` is what all such
        changes touch.
        """

        happens = memoize(happens)

        def before(change: Change) -> Sequence[Way]:
            """Which of `waits` it waits for: none if no node notices it."""
            unseen = serves == GROUND and change == Change(ground=change.ground)
            return () if unseen else waits or ()

        @memoize
        def narrower(asked: Any) -> Footprint | Disabled:
            change = happens(asked)
            if isinstance(change, str):
                return Disabled(change, permanent=isinstance(change, Never))
            reads, appends = self.touched(change, asked)
            flags = [("fallen", *way) for way in before(change)]
            return self.footprint(([asks, *flags, *reads], appends))

        def act(at: Here, _: Any) -> Iterator[Outcome | Disabled]:
            change = happens(self.seen(asks, self.bare(at[asks])))
            if isinstance(change, str):
                yield Disabled(change, permanent=isinstance(change, Never))
                return
            for name in change.required_nodes:
                if not at[name].up:
                    yield Disabled(f"{name} is running")
                    return
            scene = Scene(self, at)
            if change.ground is not None:
                scene.at[GROUND] = change.ground
            if waits is None and scene.unnoticed(*change.falls, *change.opens):
                yield Disabled("what has fallen there has been noticed")
                return
            for u, v in before(change):
                if at.get(("fallen", u, v)):
                    yield Disabled(f"{u} has noticed that its link to {v} has fallen")
                    return
            happened = False
            for after in scene.changes(change):
                happened = True
                yield after.outcome()
            if not happened:
                yield Disabled(later, permanent=isinstance(later, Never))

        flags = [("fallen", *way) for way in waits or ()]
        touched = self.everything() if ever is None else ([asks, *flags, *ever[0]], ever[1])
        for step in self.make_steps(
            action, arguments, kind, act, touched, serves=serves, claim=claim
        ):
            here = self.slot[asks]
            self.narrower[step.action, step.arguments] = (
                here,
                lambda value: narrower(self.seen(asks, value)),
            )
            yield step

    # ---- all together ----------------------------------------------------------------------------

    def model(self, name: str = "network") -> Model:
        """The transition system, without questions."""
        begins, steps = distinct(self.begin()), tuple(self.steps())
        layout = Layout(self.specs())
        promises = ReductionHints(self.narrower, commute=self.unordered, seems_idle=self.seems_idle)
        return Model(name, layout, begins, steps, (), hints=promises)

    def unordered(self, slot: Slot, one: Step, other: Step) -> bool:
        """What two steps take of what is left has nothing to do with each other."""
        claims = [step.cost[1] for step in (one, other) if step.cost is not None]
        mine = self.names[slot] == LEFT and len(claims) == 2
        return mine and claims[0].apart_from(claims[1])  # type: ignore[attr-defined]

    def begin(self) -> Iterator[tuple[Value, ...]]:
        """Yield the initial states.

        Stored traces number them, so those that differ only in their origin come last.
        """
        seen, repeats = set(), []
        for state in self.started_states():
            key = identity(without_origin(state))
            if key in seen:
                repeats.append(state)
            else:
                seen.add(key)
                yield state
        yield from repeats

    def started_states(self) -> Iterator[tuple[Value, ...]]:
        """Yield each state that calling `start` on all nodes can produce."""
        for at in self.beginnings():
            scenes = Scene(self, at).start([*self.nodes])
            if not scenes:
                raise ModelError(
                    "start() sends over an at_once link to a node that returns LATER, so the"
                    " network cannot start; accept the message, or use an ordinary link"
                )
            for scene in scenes:
                yield tuple(
                    spec.append(scene.at[name], tuple(scene.words[name]))
                    if scene.words.get(name)
                    else scene.at[name]
                    for name, spec in zip(self.names, self.specs(), strict=True)
                )

    def seems_idle(self, slot: int, value: Value) -> bool:
        """Nothing can be left to do there; perhaps not elsewhere either."""
        if isinstance(value, Place):
            try:
                return not self.timers(replace(value, up=True))
            except HandlerError:
                return False  # the node's timeout step reports it
        return not value or isinstance(value, Left) or self.names[slot] in (GROUND, ORIGIN)


def move_label(move: Any) -> tuple[str, tuple[tuple[str, str], ...]]:
    """Return the action and the arguments that name a move in traces."""
    if not isinstance(move, Tell | Walk | Crash | Restart):
        name = getattr(move, "__name__", "happens")
        return name + MOVE_SUFFIX * (name in RESERVED_ACTIONS), ()
    values = [(field.name, getattr(move, field.name)) for field in fields(move)]
    arguments = tuple((name, in_words(value)) for name, value in values if value is not None)
    return type(move).__name__.lower(), arguments


def noticed(touches: Footprint, not_yet: Disabled, fallen: Any) -> Footprint | Disabled:
    """What a node touches as it notices that a link has fallen."""
    return touches if fallen else not_yet
