"""Detect common mistakes in a subclass of `Node` before anything runs."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from inspect import isabstract, signature

from roamcheck.nodes.class_node import Node
from roamcheck.nodes.handlers import ACTION_PARAMETERS, PARAMETERS
from roamcheck.nodes.outcomes import HandlerCall

from .lint import calls_method, misspelled_handlers


def node_class_errors(kind: type[Node]) -> Iterator[str]:
    """Yield an error for each declaration that would be ignored or cannot work."""
    name = kind.__name__
    yield from misspelled_handlers(kind, exempt=vars(Node))
    for setting in ("durable", "ignore"):
        value = getattr(kind, setting)
        is_collection = isinstance(value, Collection) and not isinstance(value, str)
        if not is_collection or not all(isinstance(item, str) for item in value):
            yield f'{name}.{setting} must be a tuple of names, such as ("log",), got {value!r}'
    handlers = PARAMETERS | ACTION_PARAMETERS
    defined = {event for event in handlers if callable(getattr(kind, event, None))}
    defined -= {helper for helper in ("restart", "act") if is_helper(kind, helper, defined)}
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
    for event in sorted(defined):
        parameters = ", ".join(filter(None, ("self", handlers[event])))
        try:
            # `bind` fills in the optional `connection` parameter. None stands for the sender.
            handler = HandlerCall(name, event, arguments=(None,)).bind(getattr(kind, event))
            signature(handler).bind(*parameters.split())  # one dummy argument per parameter
        except TypeError:
            yield f"{name}.{event}: wrong signature; expected def {event}({parameters})"


def is_helper(kind: type, method: str, defined: Collection[str]) -> bool:
    """Return whether a method merely has a handler's name, and the class itself calls it."""
    return calls_method(kind, method) and (method != "act" or "actions" not in defined)
