"""Let a library such as `pubsub` control how the checker treats the properties that it defines.

Decorators set flags on a property or a move. `HoldsBut` is a result that passes with a warning.
"""

from __future__ import annotations

from typing import NamedTuple


def needs_rest[F](func: F) -> F:
    """Make an `eventually_always` property also fail if the network can never come to rest again.

    The network is at rest when nothing is pending and only background timers run.
    """
    vars(func)["_needs_rest"] = True
    return func


def workload[F](func: F) -> F:
    """Mark a function move that gives the protocol work, such as an event to deliver.

    A property that `needs_rest` gets a warning if the network can rest only after such a move.
    """
    vars(func)["_is_workload"] = True
    return func


def on_request[F](func: F) -> F:
    """Mark a property to be checked only if the user selects it.

    A library can thus add a property without making existing models fail.
    """
    vars(func)["_on_request"] = True
    return func


def is_in_need_of_rest(func: object) -> bool:
    return hasattr(func, "_needs_rest")


def is_workload(move: object) -> bool:
    return hasattr(getattr(move, "func", move), "_is_workload")  # unwrap a `functools.partial`


def is_on_request(func: object) -> bool:
    return hasattr(func, "_on_request")


class HoldsBut(NamedTuple):
    """A property's result that means "this holds, but the property `name` would fail here".

    `name` is checked only on request. This result lets the checker warn about it without a second
    search.
    """

    name: str
    reason: str
