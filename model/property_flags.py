"""Let a library such as `pubsub` control how the checker treats the properties that it defines.

Two decorators set flags on a property function. `HoldsBut` is a result that passes with a warning.
"""

from __future__ import annotations

from typing import NamedTuple, TypeVar

F = TypeVar("F")


def needs_rest(func: F) -> F:
    """Make an `eventually_always` property also fail if the network can never come to rest again.

    The network is at rest when nothing is pending and only background timers run.
    """
    vars(func)["_needs_rest"] = True
    return func


def on_request(func: F) -> F:
    """Mark a property to be checked only if the user selects it.

    Models that predate the property thus keep their exit codes.
    """
    vars(func)["_on_request"] = True
    return func


def is_in_need_of_rest(func: object) -> bool:
    return hasattr(func, "_needs_rest")


def is_on_request(func: object) -> bool:
    return hasattr(func, "_on_request")


class HoldsBut(NamedTuple):
    """A result that passes a property, but warns that another property would fail in this state.

    `name` is that other property, which is checked only on request. The warning thus needs no
    second search.
    """

    name: str
    reason: str
