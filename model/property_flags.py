"""What a library such as `pubsub` can say about the properties that it gives a `Network`."""

from __future__ import annotations

from typing import NamedTuple, TypeVar

F = TypeVar("F")


def needs_rest(func: F) -> F:
    """In `eventually_always`, it also fails where `on_rest` can never happen again."""
    vars(func)["_needs_rest"] = True
    return func


def on_request(func: F) -> F:
    """It is checked only if it is selected, so models that predate it keep their exit codes."""
    vars(func)["_on_request"] = True
    return func


def is_in_need_of_rest(func: object) -> bool:
    return hasattr(func, "_needs_rest")


def is_on_request(func: object) -> bool:
    return hasattr(func, "_on_request")


class HoldsBut(NamedTuple):
    """A property's result: it holds, but one that is checked on request would fail here.

    That gives a warning in every tool, without a second search.
    """

    name: str
    reason: str
