"""A node that runs by itself: it plays its own part of each scene, and nobody else is there."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

from roamcheck.model.compiler.execution import Scene
from roamcheck.model.compiler.layout import ORIGIN, Name, Origin, Places
from roamcheck.model.compiler.steps import NetworkCompiler
from roamcheck.model.network import Change, Crash, Restart
from roamcheck.spec.errors import ModelError

from .log import Terms, line_of

Choose = Callable[[Sequence[Any]], Any]  # any of them
UnderWay = Mapping[str, Sequence[Any]]  # by whom it was sent to


class Done(NamedTuple):
    """What came of something that happened to the node."""

    sends: dict[str, Sequence[Any]]
    back: list[tuple[str, Any]]  # what it learns later that it did not arrive
    wishes: list[Any]  # links that it wants to close and open
    line: dict[str, Any] | None  # for its log, if it keeps one


class Alone:
    """The node, as it is now."""

    def __init__(
        self, me: str, of: Places, terms: Terms | None, place: Any, origin: Origin | None = None
    ) -> None:
        self.me, self.of, self.terms, self.place = me, of, terms, place
        self.origin = origin

    def scene(self, under_way: UnderWay) -> Scene:
        """Where it is alone, with what is under way to others."""
        at: dict[Name, Any] = {self.me: self.place, ORIGIN: self.origin}
        return Scene(self.of, at | {(self.me, v): tuple(some) for v, some in under_way.items()})

    def reacts(self, choose: Choose, event: str, *arguments: Any) -> Done | None:
        """Something happens to it; None if it does not take it now.  Of several answers any."""
        if not self.place.up:  # a crashed node drops it
            return Done({}, [], [], None)
        scenes = [*self.scene({}).reacts(self.me, event, *arguments)]
        return self.leaves(choose(scenes) if scenes[1:] else scenes[0]) if scenes else None

    def times_out(self, choose: Choose, name: str) -> Done | None:
        """Fire a timer; return None if no alternative has an effect. Only effects are logged."""
        scenes = [*self.scene({}).reacts(self.me, "timeout", name)]
        effective = [s for s in scenes if s.at[self.me] != self.place or s.outcome().words]
        if not effective:
            return None
        scene = choose(scenes)
        return self.leaves(scene) if scene in effective else Done({}, [], [], None)

    def notices(self, other: str, under_way: Sequence[Any]) -> Done:
        """A link has fallen, and this was under way on it."""
        scene = self.scene({other: under_way})
        scene.hang_up([(self.me, other)])
        return self.leaves(next(scene.settled()))

    def takes_part(self, what: Any, under_way: UnderWay, moves: str, choose: Choose) -> Done | None:
        """It has a part in a move; None if it does not take what it is told."""
        scene = self.scene(under_way)
        if isinstance(what, Change):
            scenes = scene.changes(what)
        else:
            assert isinstance(self.of, NetworkCompiler)
            assert isinstance(what, Crash | Restart)
            scenes = self.of.played(what, scene)
        options = [*scenes]
        return self.leaves(choose(options), moves) if options else None

    def leaves(self, scene: Scene, moves: str = "") -> Done:
        """The node is another now."""
        before, self.place = self.place, scene.at[self.me]
        done = Done({}, [], [], None)
        for name, words in scene.words.items():
            match name:
                case (self.me, to):
                    done.sends[to] = words
                case ("back", _, other):
                    done.back.extend((other, word) for word in words)
                case ("wish", _, _):
                    done.wishes.extend(words)
        if self.terms is None:
            return done
        encode, changes = self.terms.encode, self.terms.changes(before, self.place)
        line = line_of(self.me, scene.heard, self.place, moves, encode)
        if line is not None:
            sends = {to: [*map(encode, words)] for to, words in done.sends.items()}
            line.update(sends=sends, changes=changes)
        return done._replace(line=line)


def timer_durations(layout: Places, place: Any) -> dict[str, float]:
    """Return a node's timers in seconds. Raises ModelError; only `check` ignores durations."""
    durations = {}
    for name, value in layout.timers(place).items():
        try:
            durations[name] = float(value)
        except (TypeError, ValueError):
            durations[name] = -1.0
        if not durations[name] >= 0:
            raise ModelError(
                f"timer {name!r} needs a non-negative number of seconds, got {value!r}"
            )
    return durations
