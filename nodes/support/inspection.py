"""Inspect the user's objects without running any of their code.

Python's usual tools run such code. `isinstance` reads `__class__`, which makes a lazy proxy build
its target. `getattr` and `hasattr` run properties and `__getattr__`. Even `vars` calls
`__getattribute__`. That code may raise, connect to a database or change the state under test.

So the checker uses the functions here, which read only what an object stores.
"""

from __future__ import annotations

import linecache
from annotationlib import Format
from collections import OrderedDict, deque
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from inspect import Signature, signature
from threading import local
from types import (
    BuiltinFunctionType,
    FunctionType,
    GetSetDescriptorType,
    MemberDescriptorType,
    MethodDescriptorType,
    MethodType,
    MethodWrapperType,
    ModuleType,
    WrapperDescriptorType,
)
from typing import Any, TypeGuard, overload
lazy import ctypes

from .class_caches import class_cache

NATIVE_FIELDS = (GetSetDescriptorType, MemberDescriptorType)  # reading them runs no Python code
ROUTINES = (
    *(FunctionType, MethodType, BuiltinFunctionType, type(cache(len))),
    *(MethodDescriptorType, MethodWrapperType, WrapperDescriptorType),
)
DICTS = (dict, frozendict)  # a frozendict is no subclass of dict
CONTAINERS = (OrderedDict, *DICTS, list, tuple, deque, set, frozenset)
MISSING = object()


@overload
def is_a[T](value: object, kinds: Callable[..., T]) -> TypeGuard[T]: ...
@overload
def is_a(value: object, kinds: object) -> TypeGuard[Any]: ...
def is_a(value: object, kinds: Any) -> bool:
    """Like `isinstance`, but by the real class, whatever the object's `__class__` claims."""
    return issubclass(type(value), kinds)


def stored_attribute(value: object, name: str, default: Any = None) -> Any:
    """Like `getattr`, but a property or a method is returned as the class holds it, unevaluated."""
    member = class_member(type(value), name)
    if type(member) in NATIVE_FIELDS:
        try:
            return member.__get__(value)
        except AttributeError:
            return default
    if member is MISSING and type(value) is MethodType:  # a method has its function's attributes
        return stored_attribute(value.__func__, name, default)
    own = class_member(value, name) if is_a(value, type) else own_dict(value).get(name, MISSING)
    if own is not MISSING:
        return own
    return default if member is MISSING else member


def store_attribute(value: object, name: str, part: object) -> None:
    """Like `setattr`, but bypass properties and hooks. Pass MISSING to delete the attribute."""
    member = class_member(type(value), name)
    if type(member) in NATIVE_FIELDS:
        member.__delete__(value) if part is MISSING else member.__set__(value, part)
    elif part is MISSING:
        del own_dict(value)[name]
    else:
        own_dict(value)[name] = part


def unwrapped(function: object) -> Any:
    """Like `inspect.unwrap`: return what lies behind the decorators that set `__wrapped__`."""
    seen = set()
    while id(function) not in seen:
        seen.add(id(function))
        function = stored_attribute(function, "__wrapped__", function)
    return function


def signature_of(function: Callable[..., Any], follow_wrapped: bool = True) -> Signature:
    """Like `inspect.signature`, but an annotation may use a name that only a type checker knows."""
    return signature(function, follow_wrapped=follow_wrapped, annotation_format=Format.FORWARDREF)


def closure_of(function: FunctionType) -> dict[str, Any]:
    """Return the variables that a function has captured, by name, without the unbound ones."""
    variables = {}
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
        with suppress(ValueError):  # the variable has no value yet
            variables[name] = cell.cell_contents
    return variables


def tuple_fields(kind: type) -> tuple[str, ...]:
    """Return a named tuple's field names, or () for any other class, even one with `_fields`."""
    names = stored_attribute(kind, "_fields") if issubclass(kind, tuple) else None
    return names if type(names) is tuple else ()


def is_dataclass_type(kind: type) -> bool:
    return class_member(kind, "__dataclass_fields__") is not MISSING


def is_routine(value: object) -> bool:
    """Return whether a value is a function or a method, written in Python or in C."""
    return is_a(value, ROUTINES)


def contents_of(container: Any) -> list[Any]:
    """Return a built-in container's items (a dict's as pairs), ignoring a subclass's overrides."""
    base: Any = next(base for base in CONTAINERS if is_a(container, base))
    return [*(base.items(container) if issubclass(base, DICTS) else base.__iter__(container))]


def class_member(kind: type, name: str) -> Any:
    for base in kind.__mro__:
        if name in (members := vars(base)):
            return members[name]
    return MISSING


def own_dict(value: object) -> Any:
    """Like `vars`, but an object without a `__dict__` gives an empty one."""
    kind: Any = type(value)
    return dict_reader(kind)(value)


@class_cache
def dict_reader(kind: type) -> Callable[[Any], Any]:
    """Return a function that reads the `__dict__` of a `kind` instance without running hooks."""
    is_hooked = type(class_member(kind, "__getattribute__")) is not WrapperDescriptorType
    if issubclass(kind, local):  # it has a dict for each thread
        return thread_dict if is_hooked else vars
    if not kind.__dictoffset__:
        return lambda _: {}
    field = class_member(kind, "__dict__")
    if type(field) in NATIVE_FIELDS:
        return field.__get__ if is_hooked else vars
    return vars(type)["__dict__"].__get__ if issubclass(kind, type) else hidden_dict


def thread_dict(storage: local) -> Any:
    return local.__getattribute__(storage, "__dict__")


def hidden_dict(value: object) -> dict[str, Any]:
    """Return the attributes of an object that hides its `__dict__`, as a future does."""
    attributes: dict[str, Any] = dict_getter()(id(value), None)
    return attributes


@cache
def dict_getter() -> Any:
    prototype = ctypes.PYFUNCTYPE(ctypes.py_object, ctypes.c_void_p, ctypes.c_void_p)
    return prototype(("PyObject_GenericGetDict", ctypes.pythonapi))


def is_module(value: object) -> TypeGuard[ModuleType]:
    """Return whether a value is a plain module, even while `host_threads.py` changes its class."""
    return type(value) is ModuleType or "_thread_view" in vars(type(value))


def source_text(file: str, namespace: dict[str, Any]) -> str:
    """Return the text of a module's file, or "". Its loader may have it, as in a zip file."""
    has_loader = getattr(namespace.get("__spec__"), "loader", None) is not None
    return "".join(linecache.getlines(file, namespace if has_loader else None))  # or it would warn
