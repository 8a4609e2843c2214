"""What became of each message of a run: taken, lost, returned, gone with its link, or under way.

Worked out once from the states that the run goes through, for the page, the diagrams and `--json`.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

from roamcheck.model.encoding import to_data
from roamcheck.model.interface import Model, State, Step
from roamcheck.spec.identity import identity, index_of, is_same
from roamcheck.spec.messages import KINDS
from roamcheck.spec.node import Place, method_of
from roamcheck.spec.state import Broker, Publisher, Subscriber

Way = tuple[str, str]
NODES = (Place, Broker, Subscriber, Publisher)
TAKEN, LOST, RETURNED, GONE, UNDER_WAY = "taken", "lost", "returned", "gone", "under way"
FATES = {  # in words, as they end "PUB e1 from b1 to b2 …"
    TAKEN: "arrived",
    LOST: "was lost",
    RETURNED: "came back",
    GONE: "is gone with the link",
    UNDER_WAY: "is still under way",
}
DELIVERIES = ("deliver", "deliver again later")


@dataclass(slots=True)
class Message:
    """A message from its sending to its end.  Steps count from 1; 0 is the start."""

    sender: str
    receiver: str
    word: Any
    sent: int
    ended: int | None = None
    fate: str = UNDER_WAY
    back: int | None = None  # returned: when the sender learnt of it

    @property
    def content(self) -> Any:
        """What it carries: the message in a frame of an acknowledged link, or itself."""
        return getattr(self.word, "message", self.word)


class ExecutedStep(Protocol):
    """The part of a `TraceStep` that is needed to follow messages."""

    @property
    def number(self) -> int: ...

    @property
    def step(self) -> Step: ...

    @property
    def message(self) -> Any: ...

    @property
    def before(self) -> State: ...

    @property
    def after(self) -> State: ...


def as_data(messages: Sequence[Message], step: int) -> list[dict[str, Any]]:
    """What a step sends, and what becomes of it, as `replay --json` prints it."""
    return [
        {
            "from": message.sender,
            "to": message.receiver,
            "message": to_data(message.word) if type(message.word) in KINDS else str(message.word),
            "fate": message.fate.replace(" ", "-"),
            "ended": message.ended,
            "back": message.back,
        }
        for message in messages
        if message.sent == step
    ]


def follow(
    model: Model,
    initial: State,
    steps: Sequence[ExecutedStep],
    comes_back: Callable[[Message], bool],
) -> list[Message]:
    """Every message of a run.

    `comes_back`: its sender gets it back when its link falls; in the same step, unless there is a
    slot for what it will learn later.
    """
    ways, returning = channels(model, initial)
    flying: dict[Way, list[Message]] = defaultdict(list)
    found: list[Message] = []

    def send(way: Way, word: Any, number: int) -> None:
        message = Message(*way, word, number)
        flying[way].append(message)
        found.append(message)

    for slot, way in ways.items():
        for word in words(initial[slot]):
            send(way, word, 0)
    for done in steps:
        taken = end_of(done, flying)
        for slot, way in ways.items():
            before, after = words(done.before[slot]), words(done.after[slot])
            if taken is not None and way == (taken.sender, taken.receiver):
                del before[index_of(before, taken.word)]
            if is_same(before, after):
                continue
            for word in missing(before, after):
                message = next(m for m in flying[way] if is_same(m.word, word))
                flying[way] = [other for other in flying[way] if other is not message]
                message.ended, message.fate = done.number, GONE
                if way not in returning.values() and comes_back(message):
                    message.fate, message.back = RETURNED, done.number
            for word in missing(after, before):
                again = taken is not None and way == (taken.sender, taken.receiver) != way[::-1]
                repeated = again and taken is not None and is_same(taken.word, word)
                send(way, word, taken.sent if repeated and taken is not None else done.number)
        for slot, way in returning.items():
            before, after = words(done.before[slot]), words(done.after[slot])
            for word in missing(after, before):  # the sender will learn of it
                for message in ended_there(found, way, word, GONE):
                    message.fate = RETURNED
            for word in missing(before, after):  # and learns now
                for message in ended_there(found, way, word, RETURNED):
                    message.back = done.number
    return found


def channels(model: Model, initial: State) -> tuple[dict[int, Way], dict[int, Way]]:
    """The slots of what is under way, and of what the sender will learn did not arrive."""
    named = zip(model.layout.slots, initial, strict=True)
    nodes = [spec.name for spec, value in named if isinstance(value, NODES)]
    ways = {f"{u}→{v}": (u, v) for u in nodes for v in nodes}
    names = {spec.name: slot for slot, spec in enumerate(model.layout.slots)}
    there = {names[name]: way for name, way in ways.items() if name in names}
    back = {
        names[f"{prefix} {name}"]: way
        for prefix in ("returned", "back")
        for name, way in ways.items()
        if f"{prefix} {name}" in names
    }
    return there, back


def words(value: Any) -> list[Any]:
    """What a slot holds, in order."""
    return list(value)


def missing(one: Sequence[Any], other: Sequence[Any]) -> Iterator[Any]:
    """What is in the one and not in the other, each as often."""
    left = Counter(map(identity, one)) - Counter(map(identity, other))
    for word in one:
        if left[identity(word)]:
            left[identity(word)] -= 1
            yield word


def end_of(done: ExecutedStep, flying: dict[Way, list[Message]]) -> Message | None:
    """The message that the step takes from a link, or loses."""
    given = dict(done.step.arguments)
    if done.message is None or done.step.action not in (*DELIVERIES, "lose"):
        return None
    way = given["from"], given["to"]
    message = next((m for m in flying[way] if is_same(m.word, done.message)), None)
    if message is not None:
        flying[way] = [other for other in flying[way] if other is not message]
        message.ended = done.number
        lost = done.step.action == "lose" or is_in_vain(done.step, done.before)
        message.fate = LOST if lost else TAKEN
    return message


def ended_there(found: list[Message], way: Way, word: Any, fate: str) -> Iterator[Message]:
    """The first message that ended so on this way and has not come back yet."""
    for message in found:
        same = (message.sender, message.receiver) == way
        same &= is_same(word, message.word) or is_same(word, message.content)
        if same and message.fate == fate and message.back is None:
            yield message
            return


def has_returned(nodes: dict[str, Any]) -> Callable[[Message], bool]:
    """Of a user's own network: whoever has the method gets back what does not arrive."""
    return lambda message: method_of(nodes[message.sender], "returned") is not None


def is_in_vain(step: Step, before: State) -> bool:
    """A message arrives at a node that has crashed."""
    if step.action not in DELIVERIES:
        return False
    receiver = before[step.footprint.reads[0]]  # the first that is read
    return isinstance(receiver, Place) and not receiver.up
