"""Small nodes for tests of the network semantics."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any

from roamcheck import LATER


@dataclass(frozen=True)
class Sender:
    """Sends its messages to the reader on start."""

    words: tuple[str, ...]

    def start(self) -> Any:
        return self, [("reader", message) for message in self.words]


@dataclass(frozen=True)
class Reader:
    """Records every message except "hello"."""

    got: tuple[str, ...] = ()

    def receive(self, _: str | None, message: str) -> Any:
        return None if message == "hello" else replace(self, got=(*self.got, message))


@dataclass(frozen=True)
class Inn:
    """Forwards letters to its guest, and stores them while the guest is disconnected."""

    guests: tuple[str, ...] = ()
    kept: tuple[str, ...] = ()

    def link_up(self, guest: str) -> Any:
        return replace(self, guests=(guest,), kept=()), [(guest, letter) for letter in self.kept]

    def link_down(self, guest: str) -> Any:
        return replace(self, guests=())

    def returned(self, guest: str, letter: str) -> Any:
        return replace(self, kept=(*self.kept, letter))

    def receive(self, _: str | None, letter: str) -> Any:
        if self.guests:
            return self, [(guest, letter) for guest in self.guests]
        return replace(self, kept=(*self.kept, letter))


@dataclass(frozen=True)
class Heart:
    """Sends a letter on every tick, forever."""

    def timers(self) -> Any:
        return {"beat": 1}

    def timeout(self, _: str) -> Any:
        return self, [("reader", "letter")]


@dataclass(frozen=True)
class Listener:
    """Records the set of messages received."""

    got: frozenset[str] = frozenset()

    def receive(self, _: str | None, message: str) -> Any:
        return Listener(self.got | {message})


@dataclass(frozen=True)
class Worker:
    """Counts its timeouts without bound."""

    tried: int = 0

    def timers(self) -> Any:
        return {"try": 1}

    def timeout(self, _: str) -> Any:
        return Worker(self.tried + 1)


@dataclass(frozen=True)
class Player:
    """Stateright's ping-pong (src/actor/model.rs)."""

    other: str
    serves: bool = False
    count: int = 0

    def start(self) -> Any:
        return self, [(self.other, 0)] if self.serves else []

    def receive(self, _: str | None, number: int) -> Any:
        if number != self.count:
            return LATER
        return replace(self, count=number + 1), [(self.other, number + self.serves)]


@dataclass(frozen=True)
class Lamp:
    """Is switched on and off by messages."""

    on: bool = False

    def receive(self, _: str | None, message: str) -> Any:
        return Lamp(message == "on")


def assigns_without_return(node: Any, _: str | None, message: str) -> Any:
    """A `receive` that stores its result in a variable and does not return it."""
    now = replace(node, n=message)  # noqa: F841


def discards_result(node: Any, _: str | None, message: str) -> Any:
    """A `receive` without its `return`."""
    replace(node, n=message)


async def async_receive(node: Any, _: str | None, message: str) -> Any:
    return node
