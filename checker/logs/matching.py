"""Does a step of the model fit the next lines of the logs?"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from operator import eq
from typing import Any, NamedTuple

from roamcheck.checker.failures import format_error, is_handler_failure, summarize
from roamcheck.model.compiler.channels import Gone
from roamcheck.model.compiler.layout import GROUND, Places
from roamcheck.model.interface import (
    Disabled,
    Model,
    State,
    Step,
    StepContext,
    StepKind,
    evaluate_step,
)
from roamcheck.model.pubsub.world import World
from roamcheck.model.runtime.codec import matches
from roamcheck.model.runtime.log import RAISED, Terms, actor_of, line_of
from roamcheck.spec.errors import HandlerError
from roamcheck.spec.identity import ExactTuple

from .reader import Line, Log

MOST = 100_000  # reactions that are remembered
BY_LINE = {  # steps that a single node takes: the line that tells them, and whom it names
    "deliver": ("take", "to", "from"),
    "deliver again later": ("take", "to", "from"),
    "return": ("returned", "to", "from"),
    "doubt": ("returned", "to", "from"),
    "timeout": ("timeout", None, None),
    "timeout too early": ("timeout", None, None),
    "repeat": ("timeout", None, None),
}


class MonitorFailure(Exception):
    """A monitor's handler raised. The arguments are its traceback and the lines matched so far."""


class Taken(NamedTuple):
    """A step that fits."""

    number: int  # of the step
    at: StepContext
    left: tuple[int, Any] | None  # what it claims
    lines: tuple[tuple[str, Line], ...]  # that it explains


class Differs(NamedTuple):
    """A node does something else in its log."""

    me: str
    why: str


class Wrong(NamedTuple):
    """The same has happened to a node as in the model, and something else came of it."""

    done: int  # lines
    me: str
    line: Line
    why: str
    step: int
    state: State  # of the model, before it


class Reaction(NamedTuple):
    """What a node does in a step, as its log should have it."""

    me: str
    line: Mapping[str, Any]
    sends: Mapping[str, Any]
    changes: Mapping[str, Any]
    place: Any  # the node after it


@dataclass(slots=True)
class Point:
    """A place in the logs, and the state of the model there."""

    done: int  # lines
    places: dict[str, tuple[int, int]]  # by node: where its next line begins, and its number
    state: list[Any]


class Matcher:
    """Takes a step of the model if the next lines of all who react in it tell of it."""

    def __init__(
        self,
        model: Model,
        of: Places,
        terms: Terms,
        logs: Mapping[str, Log],
    ) -> None:
        self.model, self.of, self.terms, self.logs = model, of, terms, logs
        # The values of a scenario have fixed types, so Python's faster equality is exact.
        self.matches = eq if isinstance(of, World) else matches
        self.make_key = tuple if isinstance(of, World) else ExactTuple
        self.known: dict[Any, Any] = {}  # what steps do, as far as they were tried
        self.exception = next(filter(None, map(logged_exception, logs.values())), None)
        self.wrong: Wrong | None = None  # after the most lines
        self.steps: dict[tuple[str, ...], list[int]] = {}
        self.others: list[int] = []  # moves, and what leaves no line
        self.listed = [  # moves that are to come
            number
            for number, step in enumerate(model.steps)
            if step.kind is StepKind.ENVIRONMENT
            and (not model.declares_quiescence or "move" in dict(step.arguments))
        ]
        self.plain = set[int]()  # steps that change no links, so that others may come before
        self.lose = {
            tuple(value for _, value in step.arguments): number
            for number, step in enumerate(model.steps)
            if step.action == "lose" and len(step.arguments) == 2 and of.in_order
        }
        links = {of.slot[name] for name in (GROUND, *of.channels) if name in of.slot}
        # A crashed node drops messages without logging them.
        crashing = {
            dict(step.arguments).get("who") for step in model.steps if step.action == "crash"
        }
        for number, step in enumerate(model.steps):
            self.steps.setdefault(self.key(step), []).append(number)
            alone = step.action in BY_LINE
            node = self.key(step)[1]
            may_drop = node in crashing and not isinstance(of, World)
            if not alone or node not in logs or may_drop:
                self.others.append(number)
            ends = tuple(value for _, value in step.arguments[:2])
            if step.action == "deliver" and ends in self.lose:
                continue  # another message like it may have been lost before
            if alone or step.action == "notice" or links.isdisjoint(step.footprint.reads):
                self.plain.add(number)

    def key(self, step: Step) -> tuple[str, ...]:
        """Under which a line finds the step."""
        given = dict(step.arguments)
        if step.action == "notice":
            return "left", *[*given.values()][:2]
        if step.action in BY_LINE:
            do, me, other = BY_LINE[step.action]
            first = step.arguments[0][1]
            return (do, first) if me is None or other is None else (do, given[me], given[other])
        return "move", actor_of(step.action, step.arguments), given.get("event", "")

    def unseen(self, step: Step) -> bool:
        """It is of an overlay by messages, whose heartbeats are in no log."""
        by_messages = isinstance(self.of, World) and self.of.scenario.overlay is not None
        return by_messages and step.serves == self.of.slot[GROUND]

    def asked_for(self, me: str, line: Line) -> Iterable[int]:
        """The steps of which a line may tell."""
        data, find = line.data, self.steps.get
        match line.do:
            case "take" if data["from"] is not None:
                return find(("take", me, data["from"]), ())
            case "returned":
                return find(("returned", me, data["from"]), ())
            case "timeout":
                return find(("timeout", me), ())
            case "left" if ("left", me, data["by"]) in self.steps:
                return find(("left", me, data["by"]), ())
            case "left" | "joined" if data["by"] in self.logs:
                return ()  # the other's line tells which step it is
        who = data.get("by", me)
        named = find(("move", who, data.get("event", "")), [])
        return [*named, *find(("move", "", ""), [])]

    # ---- a step ----------------------------------------------------------------------------------

    def line(self, point: Point, me: str) -> Line | None:
        """The node's next line."""
        return self.logs[me].line(*point.places[me])

    def try_step(self, point: Point, number: int) -> Taken | Differs | str:
        """Take the step if the next lines of all who react in it tell of it; or why not."""
        step, state = self.model.steps[number], point.state
        if step.only_when_quiescent and not self.model.quiescent(tuple(state), step.serves):
            return "the network is not silent"
        left = None
        if step.cost is not None:
            slot, claim = step.cost
            left = slot, claim(state[slot])
            if isinstance(left[1], Disabled):
                return f"this does not hold: {left[1].guard}"
        takes, head = step.footprint.takes, None
        if takes is not None:
            if not state[takes]:
                return f"nothing is under way there: {self.model.layout.slots[takes].name}"
            head = state[takes][0]
        try:
            found = self.played(number, head, tuple([state[slot] for slot in step.footprint.reads]))
        except Exception as error:
            if not is_handler_failure(self.model, error):
                raise
            return f"the model raises {summarize(error)}"
        if isinstance(found, Disabled):
            return f"this does not hold: {found.guard}"
        at, reactions = found
        lines = []
        for reaction in reactions:
            me = reaction.me
            line = self.line(point, me)
            if line is None and not self.logs[me].ended:
                if step.action in BY_LINE and self.key(step)[1] == me:
                    return f"the log of {me} stops before this step"
                continue  # the log is cut off, and what comes later is not in it
            if line is None:
                return f"{me} has ended, and the model goes on: it {said(reaction.line)}"
            for key, value in reaction.line.items():
                if not self.matches(line.data.get(key), value):
                    return Differs(me, f"the model {said(reaction.line)}")
            if (why := self.differs(line.data, reaction)) is not None:
                if self.wrong is None or self.wrong[0] < point.done:
                    self.wrong = Wrong(point.done, me, line, why, number, tuple(state))
                return Differs(me, why)
            lines.append((me, line))
        return Taken(number, at, left, tuple(lines))

    def played(
        self, number: int, head: Any, values: tuple[Any, ...]
    ) -> tuple[StepContext, tuple[Reaction, ...]] | Disabled:
        """What the step leaves of these values, and what those do of whom there are logs."""
        key = self.make_key((number, head, *values))
        if key not in self.known:
            step = self.model.steps[number]
            at = evaluate_step(step, step.footprint, head, values)
            if len(self.known) > MOST:
                self.known.clear()
            if isinstance(at, Disabled):
                self.known[key] = at
            else:
                before = dict(zip(step.footprint.reads, values, strict=True))
                self.known[key] = at, tuple(self.reactions(step, at, before))
        return self.known[key]  # type: ignore[no-any-return]

    def reactions(
        self, step: Step, at: StepContext, values: Mapping[int, Any]
    ) -> Iterator[Reaction]:
        """The lines that the step leaves in the logs."""
        alone = step.action in BY_LINE or step.action == "notice"
        moves = "" if alone else actor_of(step.action, step.arguments)
        for me in dict.fromkeys([who for who, *_ in at.events if who in self.logs]):
            slot = self.of.slot[me]
            before, place = (self.of.dressed(me, value) for value in (values[slot], at[slot]))
            act = step.action if me == moves else ""
            line = line_of(me, at.events, place, act, self.terms.encode)
            sends = {
                way[1]: messages
                for slot, words in at.sent.items()
                if isinstance(way := self.of.names[slot], tuple) and len(way) == 2 and way[0] == me
                if (messages := [self.terms.encode(w) for w in words if not isinstance(w, Gone)])
            }
            if line is not None:
                yield Reaction(me, line, sends, self.terms.changes(before, place), place)

    def differs(self, line: Mapping[str, Any], model: Reaction) -> str | None:
        """What comes of the same thing at the node and in the model, if it is not the same."""
        me = model.me
        if "sends" in line and not self.matches(line["sends"], model.sends):
            sends = {to: words for to, words in line["sends"].items() if words}
            if not self.matches(sends, model.sends):
                return f"{me} sends {told(sends)}, and the model {told(model.sends)}"
        if "changes" in line and line["changes"] != model.changes:
            theirs, mine = line["changes"], model.changes
            for name in dict.fromkeys([*theirs, *mine]):
                if not self.matches(theirs.get(name), mine.get(name)):
                    has = short(theirs[name]) if name in theirs else "as it was"
                    wants = short(mine[name]) if name in mine else "as it was"
                    return f"{me} has {name} {has}, and the model {wants}"
        for name, value in line.get("state", {}).items():
            try:
                mine = self.terms.field(model.place, name)
            except AttributeError:
                return f"nodes of the model have no {name}"
            if not self.matches(value, mine):
                return f"{me} has {name} = {short(value)}, and the model {short(mine)}"
        return None

    def take(self, point: Point, taken: Taken) -> None:
        """Go on to where the step leads."""
        state, slots = point.state, self.model.layout.slots
        takes = self.model.steps[taken.number].footprint.takes
        if takes is not None:
            state[takes] = state[takes][1:]
        if taken.left is not None:
            state[taken.left[0]] = taken.left[1]
        for slot, value in taken.at.items():
            state[slot] = value
        for slot, words in taken.at.sent.items():
            try:
                state[slot] = slots[slot].append(state[slot], words)
            except HandlerError as error:
                raise MonitorFailure(format_error(error), point.done) from error
        for me, line in taken.lines:
            point.places[me] = line.onward, line.number
        point.done += len(taken.lines)


def logged_exception(log: Log) -> str | None:
    """Return the traceback with which `run` ends the log of a node whose handler raised."""
    position = log.text.rfind(f'"{RAISED}"'.encode())
    if position < 0:
        return None
    start, end = log.text.rfind(b"\n", 0, position) + 1, log.text.find(b"\n", position)
    try:
        data = json.loads(log.text[start : end if end >= 0 else None])
        return None if "do" in data else str(data[RAISED])
    except (ValueError, KeyError, TypeError):
        return None


def copy_of(point: Point) -> Point:
    """One that stays as it is."""
    return Point(point.done, {**point.places}, [*point.state])


def short(data: Any) -> str:
    """As JSON."""
    return json.dumps(data, ensure_ascii=False)


def told(sends: Mapping[str, Any]) -> str:
    """What is sent to whom."""
    return ", ".join(f"{short(words)} to {to}" for to, words in sends.items()) or "nothing"


def said(line: Mapping[str, Any]) -> str:
    """A line in words."""
    rest = ", ".join(f"{key} = {short(value)}" for key, value in line.items() if key != "do")
    return f"has {line['do']}{f', {rest}' if rest else ''}"
