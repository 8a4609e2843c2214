"""Detect common mistakes in a subclass of `Node` before anything runs."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from inspect import isabstract

from roamcheck.nodes.class_node import Node
from roamcheck.nodes.handlers import HANDLERS, fits_handler, handler_header

from .lint import misspelled_handlers, used_names


def node_class_errors(kind: type[Node]) -> Iterator[str]:
    """Yield an error for each declaration that would be ignored or cannot work."""
    name = kind.__name__
    yield from misspelled_handlers(kind, exempt=vars(Node))
    for setting in ("durable", "ignore"):
        value = getattr(kind, setting)
        is_collection = isinstance(value, Collection) and not isinstance(value, str)
        if not is_collection or not all(isinstance(item, str) for item in value):
            yield f'{name}.{setting} must be a tuple of names, such as ("log",), got {value!r}'
    defined = {event for event in HANDLERS if callable(getattr(kind, event, None))}
    # `restart`, and `act` without `actions`, are no handlers. A class may use them as it likes.
    ordinary = {"restart"} if "actions" in defined else {"restart", "act"}
    defined -= ordinary & used_names(kind)
    if isabstract(kind):
        yield f"{name} is an abstract class"
    if "restart" in defined:
        yield (
            f"{name}.restart is never called: list the attributes that survive a crash in"
            " `durable`, and recover in start()"
        )
    for event, needed in (("timers", "timeout"), ("actions", "act"), ("act", "actions")):
        if event in defined and needed not in defined:
            yield f"{name} has {event}(), but no method `{needed}`; write one"
    if "timeout" in defined and isinstance(getattr(kind, "timers", None), property):
        yield f"{name}.timers is a property, so it is never called; write def timers(self)"
    if "timeout" in defined and "timers" not in defined and has_idle_timers(kind):
        yield (
            f"{name}.timers is data, so no timer is set; write def timers(self), or call"
            " self.set_timer"
        )
    for event in sorted(defined):
        if not fits_handler(getattr(kind, event), event):
            yield f"{name}.{event}: wrong signature; expected {handler_header(event)}"


def has_idle_timers(kind: type[Node]) -> bool:
    """Return whether a class has data called `timers`, but no code that leads to `timeout`."""
    has_data = hasattr(kind, "timers") or "timers" in used_names(kind)
    return has_data and used_names(kind, follows_globals=True).isdisjoint(("set_timer", "timeout"))
