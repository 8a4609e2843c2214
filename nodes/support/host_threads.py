"""Hide the checker's patches from the other threads of the process, such as a test's server.

A patch changes a module or class for all threads. A replacement function can call the original in
a *host thread*, which runs no model. That is not enough for `isinstance`, for a subclass, or for a
name that the thread binds and uses later. So looking up a patched name gives it the original.
"""

from __future__ import annotations

import threading
from _thread import (
    _count,
    get_ident,  # `threading.get_ident` may be patched during a step
)
from collections.abc import Iterable
from functools import cache, partial
from operator import attrgetter
from types import ModuleType
from typing import Any

from .inspection import is_module


def has_host_threads() -> bool:
    """Return whether a host thread runs. If none does, none can start during a step either."""
    # `_count` omits the main thread. `threading.enumerate` would take a lock within a step.
    known: list[Any] = [*vars(threading)["_active"].values()]
    return _count() > [each._name for each in known].count("roamcheck-watchdog")


class Members:
    """Presents the items of a dict as attributes, and takes missing ones from `fallback`."""

    __slots__ = ("__dict__", "_fallback")

    def __init__(self, items: dict[str, Any], fallback: object = None) -> None:
        self.__dict__ = items
        self._fallback = fallback

    def __getattr__(self, name: str) -> Any:
        return getattr(self._fallback, name)


class ModuleViews:
    """Gives each thread its own view of a module, while the module's class is `kind`.

    That class has a property for each patched name. A property runs no Python code in the model's
    thread, where the guards would slow it down.
    """

    def __init__(self, module: ModuleType) -> None:
        self.originals: dict[str, Any] = {}  # of the members that are patched at present
        self.patched = Members(vars(module))
        self.unpatched = Members(self.originals, self.patched)
        self.thread = type("View", (threading.local,), {"members": self.unpatched})()
        members = {"__module__": __name__, "_thread_view": self.thread, "__slots__": ()}
        # In code that has run often, Python reads a module's dict directly and skips the
        # properties, unless the class changes the lookup. This fallback only repeats the error.
        members["__getattr__"] = ModuleType.__getattribute__
        self.kind = type("module", (ModuleType,), members)

    def add(self, name: str) -> None:
        read = attrgetter(f"_thread_view.members.{name}")
        setattr(
            self.kind, name, property(read, partial(self.write, name), partial(self.drop, name))
        )

    def write(self, name: str, module: ModuleType, value: object) -> None:
        members = vars(self.thread.members)
        (members if name in members else vars(module))[name] = value

    def drop(self, name: str, module: ModuleType) -> None:
        del vars(module)[name]


views_of = cache(ModuleViews)


class Shield:
    """Lets host threads keep the present members of modules, between `put_up` and `take_down`.

    The caller patches and restores the modules' dicts in between. Code inside such a module reads
    the dict directly, so a replacement must still call the original in a host thread.
    """

    def __init__(self, members: Iterable[tuple[object, str]] = ()) -> None:
        self.names: dict[ModuleType, list[str]] = {}
        self.hidden: list[list[tuple[ModuleType, list[str]]]] = []  # by each nested `put_up`
        for owner, name in members:
            self.add(owner, name)

    def add(self, owner: Any, name: str) -> None:
        """Cover one more member, if its owner is a plain module."""
        if is_module(owner):
            self.names.setdefault(owner, []).append(name)
            views_of(owner).add(name)

    def put_up(self) -> None:
        self.hidden.append(hidden := [])
        for module, names in self.names.items() if has_host_threads() else ():
            views, members = views_of(module), vars(module)
            new = [name for name in names if name not in views.originals and name in members]
            hidden.append((module, new))
            for name in new:
                views.originals[name] = members[name]
            views.thread.members = views.patched
            module.__class__ = views.kind

    def take_down(self) -> None:
        """End the shielding. A value that a host thread has assigned meanwhile stays in place."""
        for module, names in self.hidden.pop() if self.hidden else ():
            views, members = views_of(module), vars(module)
            for name in names:
                members[name] = views.originals[name]
                del views.originals[name]
            if not views.originals:
                module.__class__ = ModuleType
                views.thread.members = views.unpatched


class OwnAttribute:
    """A class attribute that is `value` in the thread that made it, and `former` in all others."""

    def __init__(self, value: object, former: object) -> None:
        self.thread = get_ident()
        self.value = value
        self.former = former

    def __get__(self, instance: object, owner: type) -> Any:
        value: Any = self.value if get_ident() == self.thread else self.former
        return value.__get__(instance, owner) if hasattr(type(value), "__get__") else value


class OwnStream:
    """A stream that is `stream` in the thread that made it, and `former` in all others."""

    def __init__(self, stream: object, former: object) -> None:
        self._choice = OwnAttribute(stream, former)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._choice.__get__(self, OwnStream), name)
