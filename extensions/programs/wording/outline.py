"""Make a printable copy of a program's public attributes and globals, for display in a trace.

Nearly every asyncio object refers to the event loop, and so to everything else. The copy replaces
each such object by a short summary, such as "<Lock locked>". It can then be printed and compared
like an ordinary node. A library's stateful object, such as a client or a pool, is summarized too,
since the user does not know its internals.

A `Verbatim` holds a summary, and prints as that text.
"""

from __future__ import annotations

import asyncio
import gc
from annotationlib import Format, call_annotate_function, get_annotate_from_class_namespace
from collections import defaultdict, deque
from collections.abc import Callable, Mapping
from functools import cache
from inspect import CO_ASYNC_GENERATOR, CO_COROUTINE
from itertools import count
from types import CoroutineType, FrameType, FunctionType, MethodType, ModuleType
from typing import Any

from roamcheck.nodes import module_roles as roles
from roamcheck.nodes.analysis.origins import Origin, module_origin, origin_of
from roamcheck.nodes.objects.text import Verbatim
from roamcheck.nodes.support.inspection import (
    contents_of,
    is_a,
    store_attribute,
    stored_attribute,
    tuple_fields,
)
from roamcheck.nodes.values.identity import SCALARS, attributes
from roamcheck.programs.runtime.discarded import COPIES
from roamcheck.programs.runtime.settings import RULES
from roamcheck.programs.runtime.time.stand_ins import Elapsed, Instant
from roamcheck.programs.runtime.waits import peer_of

MAX_VISITS = 5_000  # a value that refers to more objects than this is summarized
RANDOM_WORDS = 625  # in the state of a `random.Random`, which would tell the reader nothing
LOOP_MODULES = ("asyncio.", "_asyncio.", roles.PROGRAMS)
HAS_PEER = (asyncio.StreamReader, asyncio.StreamWriter, asyncio.BaseTransport, asyncio.BaseProtocol)


class Outline:
    """A plain holder of the copied attributes, since the program's class may have a finalizer."""


def outline(program: Any) -> Outline:
    """Return what a trace shows of a program: its public attributes, and the globals it has
    changed.

    Function caches are left out. So are the checker's settings in RULES, such as `overlaps`.
    """
    copier = Copier(program)
    result = Outline()
    vars(result).update(copier.public_attributes(program))
    for label, value in program._loop.globals.items():
        module, _, name = label.partition(".")
        is_own = module.startswith("<") or module_origin(module) is Origin.USER
        # Leave out caches, private attributes, and what a library keeps in the user's objects.
        is_library = module_origin(type(value).__module__) is Origin.LIBRARY
        is_library |= label in COPIES.hold(program).shared.sealed_labels
        is_internal = is_library or name.endswith("()") or "._" in name
        if is_own and not is_internal and "." in name:
            is_internal = is_on_wrapper(program, label)
        if is_own and not is_internal and not (type(value) is tuple and len(value) == RANDOM_WORDS):
            vars(result)[f"global {name}"] = copier.copy(value)
    for name in RULES:  # the verdict states them
        vars(result).pop(name, None)
    return result


def is_on_wrapper(program: Any, label: str) -> bool:
    """Return whether a global such as "charge.statistics" belongs to a library's decorator.

    It does if it is stored on the decorator's wrapper function, or in a container on that function.
    """
    shared = COPIES.hold(program).shared
    target = shared.owned[label].target
    functions = (w.target for w in shared.scan.watches if type(w.target) is FunctionType)
    return any(
        origin_of(function.__globals__) is not Origin.USER
        for function in functions
        if any(part is target for part in (function, *vars(function).values()))
    )


class Copier:
    """Copies a program's values for display, with the program itself replaced by "<self>".

    Each object is copied once, so that sharing and cycles survive.
    """

    def __init__(self, program: object) -> None:
        self.program = program
        self.copies: dict[int, Any] = {id(program): Verbatim("<self>")}  # by address
        self.serials = count()
        # Cache per copier, since a global cache would keep the classes alive.
        self.is_opaque_library_class: Callable[[type], bool] = cache(is_opaque_library_class)
        self.inherited_names: Callable[[type], set[str]] = cache(inherited_names)

    def public_attributes(self, value: object) -> dict[str, Any]:
        """Copy an object's public attributes, except those inherited from a library.

        If the object extends a library's mapping, the dict with its items is copied too.
        """
        named = attributes(value)
        inherited = self.inherited_names(type(value))
        shown = [name for name in named if not name.startswith("_") and name not in inherited]
        if inherited and is_a(value, Mapping):  # its library keeps the items in an attribute
            shown += [name for name, part in named.items() if is_a(part, dict)][:1]
        return {name: self.copy(named[name]) for name in shown}

    def copy(self, value: Any) -> Any:
        """Return a copy of `value` in which objects that refer to the event loop are summarized.

        A value with no such object is returned itself. Containers and the user's own objects are
        copied part by part, without running their constructors.
        """
        if id(value) in self.copies:
            return self.copies[id(value)]
        if type(value) in SCALARS or not self.leads_to_loop(value):
            return value
        kind = type(value)
        self.copies[id(value)] = summary(value)  # also used if a container contains itself
        if is_a(value, dict):
            self.copies[id(value)] = {self.key(key): self.copy(v) for key, v in contents_of(value)}
        elif is_a(value, set | frozenset):
            self.copies[id(value)] = {*map(self.key, contents_of(value))}
        elif is_a(value, list | deque):
            self.copies[id(value)] = [*map(self.copy, contents_of(value))]
        elif is_a(value, tuple):
            # A named tuple keeps its class, so that its fields are shown by name.
            base = kind if tuple_fields(kind) else tuple
            self.copies[id(value)] = tuple.__new__(base, map(self.copy, contents_of(value)))
        elif is_a(value, asyncio.Queue):
            queue: Any = value
            self.copies[id(value)] = Queue(map(self.copy, queue._queue))
        elif (empty := empty_instance(kind)) is not None:
            # Register it first, since its attributes may refer back to it.
            self.copies[id(value)] = empty
            for name, part in self.public_attributes(value).items():
                store_attribute(empty, name, part)
        return self.copies[id(value)]

    def key(self, value: Any) -> Any:
        """Return a copy of a dict key or set member that can be hashed without the program's code.

        A serial number keeps apart values whose summaries are equal, such as two pending tasks.
        """
        if type(value) is tuple:
            return tuple(map(self.key, value))
        if not self.leads_to_loop(value):
            return value
        return Verbatim(summary(value).text, next(self.serials))

    def leads_to_loop(self, value: object) -> bool:
        """Return whether a value refers, however indirectly, to something that must be summarized.

        That is the program, running code, a library's client or the like, or an object of asyncio
        or of the virtual loop. A value too large to search counts too. Classes and modules are not
        followed, since they lead everywhere.
        """
        queue = [value]
        seen = set()
        for part in queue:  # it grows during the loop
            if id(part) in seen or is_a(part, type | ModuleType):
                continue
            seen.add(id(part))
            if (
                part is self.program
                or is_a(part, CoroutineType | FrameType)
                or f"{type(part).__module__}.".startswith(LOOP_MODULES)
                or self.is_opaque_library_class(type(part))
                or self.inherited_names(type(part))
                or len(seen) > MAX_VISITS
            ):
                return True
            # A function's referents include its globals, so follow only what it has captured.
            parts = [part.__closure__] if type(part) is FunctionType else gc.get_referents(part)
            queue += [each for each in parts if type(each) not in SCALARS]
        return False


class Queue(list[Any]):
    """The items of an `asyncio.Queue`."""


def is_opaque_library_class(kind: type) -> bool:
    """Return whether `kind` is a library class that does work, such as a client or a pool.

    It is if it has async methods, or is a context manager without `__eq__`. Classes of the standard
    library never count, since its locks and files print briefly.
    """
    if module_origin(kind.__module__) in (Origin.USER, Origin.STANDARD):
        return False
    members = {name: part for base in kind.__mro__[-2::-1] for name, part in vars(base).items()}
    functions = (part for part in members.values() if type(part) is FunctionType)
    if any(each.__code__.co_flags & (CO_COROUTINE | CO_ASYNC_GENERATOR) for each in functions):
        return True
    return "__exit__" in members and "__eq__" not in members


def inherited_names(kind: type) -> set[str]:
    """Return the inherited library names that a user's class never mentions.

    Traces hide these attributes. For example, a subclass of a library's server shows its own data,
    but not the server's settings.
    """
    if module_origin(kind.__module__) is not Origin.USER:
        return set()
    names: dict[Origin, set[str]] = defaultdict(set)
    for base in kind.__mro__:
        members = vars(base)
        functions = (part for part in members.values() if type(part) is FunctionType)
        used = (name for function in functions for name in function.__code__.co_names)
        declared = members.get("__annotations__")
        if annotate := get_annotate_from_class_namespace(members):
            # Reading the attribute would store its value in the class.
            declared = call_annotate_function(annotate, Format.STRING, owner=base)
        names[module_origin(base.__module__)].update(
            members, used, declared if type(declared) is dict else ()
        )
    return names[Origin.LIBRARY] - names[Origin.USER]


def empty_instance(kind: type) -> object | None:
    """Return an uninitialized instance of a user's class, or None if making one is unsafe.

    A class with `__del__` is unsafe, since that method would run on the incomplete copy.
    """
    if module_origin(kind.__module__) is not Origin.USER or stored_attribute(kind, "__del__"):
        return None
    try:
        return object.__new__(kind)
    except TypeError:  # it has a base in C
        return None


def summary(value: Any) -> Verbatim:
    """Return the words that replace an object, such as "<Lock locked>".

    The object's `repr` is avoided, since it could show addresses or run the program's code.
    """
    if is_a(value, Instant):
        return Verbatim("<clock reading>")  # the time varies with the path to this state
    if is_a(value, Elapsed):
        return Verbatim(f"<{value.compared()[0]}>")
    if is_a(value, FunctionType | MethodType):
        return Verbatim(f"<function {getattr(value, '__name__', '?')}>")
    if is_a(value, BaseException):
        arguments = (repr(part) if type(part) in SCALARS else "…" for part in value.args)
        return Verbatim(f"{type(value).__name__}({', '.join(arguments)})")
    # The classes of transports are private to asyncio.
    name = "Transport" if is_a(value, asyncio.BaseTransport) else type(value).__name__
    return Verbatim(f"<{name} {state}>" if (state := condition(value)) else f"<{name}>")


def condition(value: Any) -> str:
    """Return the state of an object of asyncio, as its own public methods report it.

    An open stream, transport or protocol names the node at its other end. Anything else gives "".
    """
    if not any(base.__module__.startswith(("asyncio", "_asyncio")) for base in type(value).__mro__):
        return ""  # `match` would read its `__class__`, which may run user code
    match value:
        case asyncio.Lock() | asyncio.Condition():
            return "locked" if value.locked() else "unlocked"
        case asyncio.Semaphore():
            return f"with {value._value} free"
        case asyncio.Event():
            return "set" if value.is_set() else "unset"
        case asyncio.Future() if not value.done():
            return "pending"
        case asyncio.Future() if value.cancelled():
            return "cancelled"
        # Calling `exception()` would mark the error as retrieved, and so change the program.
        case asyncio.Future():
            return (
                "done" if value._exception is None else f"raised {type(value._exception).__name__}"
            )
        case asyncio.Handle():
            return "cancelled" if value.cancelled() else ""
        case asyncio.StreamWriter() | asyncio.BaseTransport() if value.is_closing():
            return "closed"
    peer = peer_of(value) if is_a(value, HAS_PEER) else None
    return f"to {peer}" if peer else ""
