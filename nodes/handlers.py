"""The names and signatures of handlers: the methods of a node that are called for events.

The functions here test whether a method fits a handler's signature, and build the error messages.
"""

from __future__ import annotations

from functools import partial
from inspect import getattr_static
from types import FunctionType
from typing import Any, Final

from .errors import HandlerError, ModelError, RebuildModel, RoamcheckError
from .outcomes import HandlerCall
from .runtime import RUNTIME_PACKAGES
from .support.inspection import signature_of
from .warning_codes import Code, CodedWarning

PARAMETERS: Final = {  # each handler's parameters, after self
    "start": "",
    "receive": "sender, message",
    "timers": "",
    "timeout": "name",
    "link_up": "other",
    "opened": "other, instead_of",
    "open_failed": "other",
    "link_down": "other",
    "returned": "other, message",
    "restart": "",
    "noted": "word",
    "sent": "sender, to, message",
    "arrived": "sender, to, message",
}
METHODS: Final = tuple(PARAMETERS)
ACTION_PARAMETERS: Final = {"actions": "", "act": "action"}  # handlers only as a pair
HANDLERS: Final = PARAMETERS | ACTION_PARAMETERS
QUERIES: Final = ("timers", "actions")  # these only read the node
REQUIRED_HANDLERS: Final = ("receive", "timeout", "noted")  # must exist if their event occurs
MAY_DEFER: Final = ("receive", "timeout", "act")  # only these may return LATER
MAY_BRANCH: Final = ("start", "receive", "timeout", "act")  # these may have several outcomes
LINK_EVENTS: Final = ("link_up", "opened", "open_failed", "link_down")
# These handlers may have a different outcome for each iteration order of a set.
MAY_ORDER: Final = (*MAY_BRANCH, *LINK_EVENTS, "returned")


def too_many_alternatives(node: str, event: str, count: int) -> ModelError:
    return ModelError(
        f"{node}.{event} has {count} alternative outcomes, but only start, receive, timeout and act"
        " may have several"
    )


def never_called(kind: type, event: str, description: str) -> str:
    """Return the message for an attribute that has a handler's name, but is no method."""
    return (
        f"{kind.__name__}.{event} is {description}, so it is never called as a handler;"
        f" write {handler_header(event)}, and give data another name"
    )


def stored_handler(kind: type, event: str) -> CodedWarning:
    """Return the warning for a handler that a node holds in a field."""
    text = never_called(kind, event, "a field")
    return CodedWarning(Code.RESERVED_NAME, text, subject=f"{kind.__name__}.{event}")


def handler_header(event: str) -> str:
    """Return how a handler's definition begins, such as "def timeout(self, name)"."""
    parameters = ", ".join(filter(None, ("self", HANDLERS.get(event, "..."))))
    return f"def {event}({parameters})"


def has_method(kind: type, name: str) -> bool:
    """Return whether a class has this method. Data, such as a counter `sent`, does not count."""
    return callable(getattr(kind, name, None))


def has_user_method(kind: type, name: str) -> bool:
    """Return whether a class has this method, and not from a base class of roamcheck's runtimes."""
    owner = next((base for base in kind.__mro__ if name in vars(base)), kind)
    return has_method(kind, name) and not owner.__module__.startswith((*RUNTIME_PACKAGES,))


def fits_handler(function: Any, event: str, is_bound: bool = False) -> bool:
    """Return whether a function accepts the arguments of this handler."""
    arguments = (None,) * (len(HANDLERS[event].split()) + (not is_bound))
    try:
        handler = HandlerCall("", event, arguments).bind(function)
        # A decorator may supply or consume arguments, so the outermost signature decides.
        signature_of(handler, follow_wrapped=False).bind(*arguments)
    except TypeError, ValueError:  # ValueError: a built-in without a signature
        return False
    return True


def fits_method(kind: type, name: str, event: str) -> bool:
    """Return whether a class has a method `name` that may accept the arguments of this handler."""
    if not has_method(kind, name):
        return False
    member = getattr_static(kind, name)
    if isinstance(member, FunctionType):
        return fits_handler(member, event)
    if isinstance(member, staticmethod | classmethod | partial) or not hasattr(member, "__get__"):
        return fits_handler(getattr(kind, name), event, is_bound=True)
    return True  # only a call can tell how another descriptor binds


def handler_error(
    where: HandlerCall | str, handler: Any, arguments: tuple[Any, ...], error: BaseException
) -> BaseException:
    """Return the exception to raise for a handler call that has raised `error`.

    A wrong signature gives a ModelError, since the model is invalid. A bug in the handler gives a
    HandlerError. The checker's own errors are returned unchanged.
    """
    # `where` reads "node.handler(arguments)".
    name = str(where).partition("(")[0].rpartition(".")[2]
    # A `returned` handler that sends the message again is called again, without end.
    is_bounce_loop = isinstance(error, RecursionError) and name == "returned"
    if (
        isinstance(error, RoamcheckError | MemoryError | HandlerError | RebuildModel)
        or is_bounce_loop
    ):
        return error
    try:
        signature_of(handler).bind(*arguments)
    except TypeError:
        return ModelError(f"{where}: wrong signature; expected {handler_header(name)}")
    return HandlerError(where, error)
