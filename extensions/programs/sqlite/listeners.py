"""Keep the SQLAlchemy event listeners of each checked program apart from those of the others.

After `event.listen(Engine, "connect", ...)`, every engine of the process calls the listener. But
all programs, and all copies of each, run in one process and share SQLAlchemy's listener tables. So
a program's listeners are added before each of its steps, and removed afterwards. This applies to
listeners on shared targets: classes, mapped attributes and tables.

SQLAlchemy's `_EventKey`, the key of a listener, holds a target, the name of an event, and the
listener.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from functools import partial
from types import FrameType
from typing import Any, NamedTuple, override

from roamcheck.nodes.class_node import CURRENT, handler_effects
from roamcheck.nodes.guards.reachability import is_declaration
from roamcheck.nodes.warning_codes import Code, CodedWarning
from roamcheck.programs.globals.variables import Global, Store
from roamcheck.programs.runtime.environment import as_real
from roamcheck.programs.runtime.fidelity import is_faithful
from roamcheck.programs.runtime.frames import line_of, module_of

KEY = "sqlalchemy.event.registry._EventKey"
SHARED_REMOVAL = (
    "{name} removes a listener at {line} that an import has given to SQLAlchemy, so all programs"
    " lose it; add the listener in main instead"
)


class Listener(NamedTuple):
    key: Any
    arguments: tuple[Any, ...]
    options: dict[str, Any]
    state: tuple[object, ...]  # stands in for the key when states are compared


class Listeners(Global):
    label = "sqlalchemy.listeners"

    def __init__(self) -> None:
        self.target = self
        self.active: list[Listener] = []  # those of the running program

    def listen(self, key: Any, arguments: tuple[Any, ...], options: dict[str, Any]) -> None:
        state: tuple[object, ...] = key.target, key.identifier, key.fn, arguments, {**options}
        if key.contains():
            if not isinstance(key.dispatch_target, type):  # only a class takes a listener twice
                return
            key = type(key)(key.target, key.identifier, partial(key.fn), key.dispatch_target)
        if options.pop("once", False):  # a one-time listener must not fire again in a later step
            key = key.with_wrapper(sys.modules["sqlalchemy.util"].only_once(key.fn, False))
            state += (key,)
        self.add(Listener(key, arguments, options, state))

    def remove(self, key: Any) -> bool:
        """Remove a listener, and return whether it was the program's own."""
        as_real(key.remove)
        before = len(self.active)
        self.active = [each for each in self.active if each.key._key != key._key]
        return len(self.active) < before

    def add(self, listener: Listener) -> None:
        as_real(listener.key.listen, *listener.arguments, **listener.options)
        self.active.append(listener)

    @override
    def swap_in(self, changed: Store, kept: Store) -> None:
        changed.pop(self.label, None)
        for listener in kept.pop(self.label, ()):
            self.add(listener)

    @override
    def swap_out(self, changed: Store, kept: Store) -> None:
        if self.active:
            kept[self.label] = [*self.active]
            changed[self.label] = tuple(listener.state for listener in self.active)
            self.reset()

    @override
    def reset(self) -> None:
        while self.active:
            if (key := self.active.pop().key).contains():
                as_real(key.remove)


def outside_caller() -> FrameType | None:
    """Return the frame that called SQLAlchemy's `event` module, or None for an internal call."""
    frame: Any = sys._getframe(3)  # behind the stub and its dispatcher
    while module_of(frame) == "sqlalchemy.event.api":
        frame = frame.f_back
    return None if module_of(frame).startswith("sqlalchemy.") else frame


def is_shared(key: Any) -> bool:
    targets = key.target, key.dispatch_target
    return any(isinstance(target, type) or is_declaration(target) for target in targets)


def own_listeners() -> Listeners:
    effects: Any = CURRENT.value
    shared = effects.references.globals
    if Listeners.label not in shared.owned:
        shared.own(Listeners.label, Listeners())
    listeners: Listeners = shared.owned[Listeners.label]
    return listeners


def listen(_node: object, key: Any, /, *arguments: Any, **options: Any) -> None:
    if outside_caller() is not None and is_shared(key) and is_faithful():
        # Pause the checks for impure code. If they met new code during this call, they would remove
        # the program's listeners.
        handler_effects("listen").unguarded(own_listeners().listen, key, arguments, options)
    else:
        as_real(key.listen, *arguments, **options)


def remove(node: Any, key: Any) -> None:
    caller = outside_caller()
    if caller is None or not is_shared(key) or not is_faithful():
        as_real(key.remove)
    elif not handler_effects("remove").unguarded(own_listeners().remove, key):
        text = SHARED_REMOVAL.format(name=node.name, line=line_of(caller))
        node._loop.clock.precision.warnings.setdefault(
            "listener", CodedWarning(Code.SHARED_LISTENER, text)
        )


LISTENER_STUBS: dict[str, Callable[..., Any]] = {f"{KEY}.listen": listen, f"{KEY}.remove": remove}
