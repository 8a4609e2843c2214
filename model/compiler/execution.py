"""One step as it happens: nodes react in turn, and what they send goes on its way.

The checker tries every scene that is possible; whoever plays a network in time plays the same.  A
node that runs by itself plays a scene in which there is nobody else: its own part.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from roamcheck.model.network import Change
from roamcheck.spec.errors import (
    ModelError,
    RebuildModel,
)
from roamcheck.spec.node import Close, Note, Open

from .dialling import make_request
from .layout import ORIGIN, Name, Places, Way

Event = tuple[str, str, tuple[Any, ...]]  # a node, what happens to it, and with what


class Relinks(RebuildModel):
    """A node changes its links by itself, and there is no room for that."""


class Outcome(NamedTuple):
    """One way in which a step can end."""

    changed: Mapping[Name, Any]  # slots that it reads
    words: Mapping[Name, Sequence[Any]]  # added to others
    due: Hashable = None  # what was owed and has happened; None: the step itself
    heard: Sequence[Event] = ()  # what happened to nodes
    error: Exception | None = None  # the step raises this instead


class Scene:
    """The slots that a step reads, and what it adds to others."""

    def __init__(
        self,
        of: Places,
        at: Mapping[Name, Any],
        words: Mapping[Name, Sequence[Any]] | None = None,
        waiting: Sequence[tuple[str, str, Any]] = (),
        heard: Sequence[Event] = (),
    ) -> None:
        self.of, self.at = of, dict(at)
        self.words = {name: [*some] for name, some in (words or {}).items()}
        self.waiting = [*waiting]  # what passes at once, and has yet to be handled
        self.heard = [*heard]

    def again(self) -> Scene:
        """The same, to go on in another way."""
        return Scene(self.of, self.at, self.words, self.waiting, self.heard)

    def outcome(self, due: Hashable = None) -> Outcome:
        """How the step ends."""
        words = {name: some for name, some in self.words.items() if some}
        return Outcome(self.at, words, due, self.heard)

    # ---- nodes -----------------------------------------------------------------------------------

    def reacts(self, me: str, event: str, *arguments: Any, settle: bool = True) -> Iterator[Scene]:
        """A scene for each possible answer, and for each way to handle what passes at once."""
        answers = self.of.react(me, self.at[me], event, *arguments)
        self.heard.append((me, event, arguments))
        for left, (then, sends) in enumerate(answers, 1 - len(answers)):
            scene = self.again() if left else self
            scene.at[me] = then
            scene.send(me, sends)
            yield from scene.settled() if settle else (scene,)

    def asked(self, me: str, event: str, *arguments: Any) -> Sequence[Any]:
        """What a node sends that has but one answer; one that is down, or not in this scene, does
        not react.
        """
        place = self.at.get(me)
        if place is None or not place.up:
            return ()
        self.heard.append((me, event, arguments))
        self.at[me], sends = self.of.once(me, self.at[me], event, *arguments)
        return sends  # type: ignore[no-any-return]

    def tell(self, me: str, event: str, *arguments: Any) -> None:
        """A node reacts that has but one answer."""
        self.send(me, self.asked(me, event, *arguments))

    def add(self, name: Name, *words: Any) -> None:
        """Words for a slot."""
        self.words.setdefault(name, []).extend(words)

    def arrived(self, sender: str | None, to: str, message: Any) -> None:
        """Witnesses hear of it."""
        for witness in self.of.witnesses:
            self.add(witness, ("arrived", sender, to, message))

    def send(self, me: str, sends: Sequence[Any]) -> None:
        """What a node sends goes on its way."""
        if dials := [send for send in sends if isinstance(send, Open | Close)]:
            for dial in dials:
                self.of.see_that_it_is_there(dial.other, f"{me} sends {dial}")
            if Close(me) in dials:
                raise ModelError(f"{me} sends {Close(me)}: a node cannot close its link to itself")
            if not self.of.relinks:
                raise Relinks
            self.add(("wish", me, ""), make_request(dials))
        for send in sends:
            if isinstance(send, Note):
                self.of.see_that_it_is_there(send.to, f"{me} sends {send}")
                if not self.of.has(send.to, "noted"):
                    raise ModelError(f"{me} sends {send}, but {send.to} has no method `noted`")
                self.add(send.to, ("noted", send.word))
            elif not isinstance(send, Open | Close):
                self.transmit(me, *send)

    def transmit(self, me: str, to: str, message: Any) -> None:
        """A message goes over a link."""
        if not self.at[me].linked(to):
            self.give_back(me, to, message)
            return
        if not self.of.has(to, "receive"):
            raise ModelError(f"{me} sends {message!r} to {to}, which has no method `receive`")
        for witness in self.of.witnesses:
            self.add(witness, ("sent", me, to, message))
        if (me, to) in self.of.at_once and not self.at.get(("fallen", me, to)):
            if to in self.at:
                self.waiting.append((me, to, message))
            else:  # whoever only takes note need not take part in the step
                self.add(to, ("receive", me, message))
        elif (me, to) in self.of.slot:  # or else it is lost
            self.add((me, to), message)

    def settled(self) -> Iterator[Scene]:
        """What passes at once is handled, one after the other.  Who says LATER keeps the step from
        happening at all.
        """
        if not self.waiting:
            yield self
            return
        (sender, to, message), *self.waiting = self.waiting
        if self.at[to].up:
            self.arrived(sender, to, message)
            yield from self.reacts(to, "receive", sender, message)
        else:
            yield from self.settled()

    # ---- links -----------------------------------------------------------------------------------

    def unnoticed(self, *pairs: Sequence[Any]) -> bool:
        """Somebody has yet to notice that one of these links has fallen."""
        return any(self.at.get(("fallen", *way)) for u, v, *_ in pairs for way in ((u, v), (v, u)))

    def give_back(self, me: str, other: str, message: Any) -> None:
        """A node learns, now or later, that something did not arrive."""
        if ("back", me, other) not in self.of.slot:
            self.tell(me, "returned", other, message)
        elif self.of.comes_back(message):
            self.add(("back", me, other), message)

    def hang_up(self, ends: Sequence[Way], arrives: bool = False) -> None:
        """These ends of links notice that they have fallen, all at once; then they learn what did
        not arrive, unless it does so yet.
        """
        ends = [(me, other) for me, other in ends if me in self.at]
        linked = [(me, other) for me, other in ends if self.at[me].linked(other)]
        for me, other in linked:
            self.at[me] = self.at[me].without_link(other)
        sent = [(me, self.asked(me, "link_down", other)) for me, other in linked]
        for me, sends in sent:
            self.send(me, sends)
        for me, other in ends:
            under_way = self.at.get((me, other), ())
            self.at[me, other] = tuple(map(self.of.outdated, under_way)) if arrives else ()
            for message in under_way if self.of.returns and not arrives else ():
                self.give_back(me, other, message)

    def restarts(self, who: str) -> None:
        """A node has lost its memory."""
        self.heard.append((who, "restart", ()))
        self.at[who] = self.of.afresh(who, self.at[who], self.at.get(ORIGIN))

    def link(self, me: str, other: str) -> None:
        """This end of a link is up."""
        if me in self.at:
            self.at[me] = self.at[me].with_link(other)

    def changes(self, change: Change) -> Iterator[Scene]:
        """Links fall, all at once; links open; nodes are told something."""
        there = [(u, v) for u, v in change.falls if self.at[u].linked(v)]
        now, later = self.of.ends(there, change.cuts)
        had_fallen = [end for end in later if self.at.get(("fallen", *end[::-1]))]
        self.at |= {("fallen", *end): end not in had_fallen for end in later}
        self.at |= {("fallen", *end): False for end in now}
        for end in later:
            self.add(end[0], *(self.of.unheard(*end) if end not in had_fallen else ()))
        self.hang_up(now)
        self.hang_up([end for u, v in change.parts for end in ((u, v), (v, u))], arrives=True)
        reset = [who for who in change.forgets if self.at[who].up]
        for who in reset:
            self.restarts(who)
            for end in [end for end in later if end[0] == who]:
                self.at |= {end: (), ("fallen", *end): False}
                if self.at[who].linked(end[1]):
                    self.at[who] = self.at[who].without_link(end[1])
            for name in self.of.memory(who):
                self.at[name] = ()
                self.words.pop(name, None)
        for scene in self.start(reset if self.of.calls_start else ()):
            yield from scene.open_and_tell(change, there)

    def start(self, nodes: Sequence[str]) -> list[Scene]:
        """Call `start` on each node. No `at_once` message reaches a node before it has started."""
        scenes = [self]
        for done, name in enumerate(nodes, 1):
            reached = self.of.company(*nodes[:done])
            settle = not any(v in reached and self.of.has(v, "start") for v in nodes[done:])
            scenes = [s for scene in scenes for s in scene.reacts(name, "start", settle=settle)]
        return scenes

    def open_and_tell(self, change: Change, closed: Sequence[Way]) -> Iterator[Scene]:
        """Apply the rest of a change, after the links `closed` have gone down."""
        for me, other in [end for u, v in change.meets for end in ((u, v), (v, u))]:
            self.link(me, other)
            self.tell(me, "link_up", other)
        for who, to, *instead in change.opens:
            self.link(who, to)
            self.link(to, who)
            self.tell(to, "link_up", who)
            left = next((v for u, v in closed if u == who), None)
            self.tell(who, "opened", to, *(instead or [left]))
        for who, to in change.failed_opens:
            self.tell(who, "open_failed", to)
        for who, to, instead_of in change.follows:
            self.tell(who, "opened", to, instead_of)
        scenes = [*self.settled()]
        for to, message in change.tells:
            for scene in scenes:
                scene.arrived(None, to, message)
            scenes = [
                after for scene in scenes for after in scene.reacts(to, "receive", None, message)
            ]
        yield from scenes
