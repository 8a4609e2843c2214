"""`record`: a `dataclass` that takes a third of the time to define.

`dataclass` compiles six methods for a frozen class, which for all our classes would take a quarter
of a small check. Here only `__init__`, `__eq__` and `__hash__` are compiled, since their speed
matters. The result is a real dataclass, and the tests compare it with the standard one.

It is for the classes that every check defines. Those whose instances reach a handler or a state use
`dataclass` itself, because the guards and encoders recognize the methods that it generates.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Sequence
from dataclasses import MISSING, Field, FrozenInstanceError, dataclass, field, fields
from functools import cache
from reprlib import recursive_repr
from typing import Any, TypeVar, dataclass_transform

T = TypeVar("T")
FROM_FACTORY = object()  # the default of a parameter whose field has a `default_factory`


@dataclass_transform(field_specifiers=(field,))
def record(
    *, frozen: bool = False, slots: bool = False, eq: bool = True, kw_only: bool = False
) -> Callable[[type[T]], type[T]]:
    """Like `dataclass`, for a class that has no `InitVar` and extends no frozen dataclass."""

    def define(plain: type[T]) -> type[T]:
        cls: Any = dataclass(init=False, repr=False, eq=False, slots=slots, kw_only=kw_only)(plain)
        # From these, `dataclass` tells whether a subclass may be frozen.
        cls.__dataclass_params__ = params(frozen, slots, eq, kw_only)
        methods = {"__repr__": format_record, **compiled_methods(cls, frozen, eq)}
        if frozen:
            methods |= frozen_methods(cls)
        if frozen and slots:  # unpickling would otherwise assign to the fields
            methods |= {"__getstate__": get_state, "__setstate__": set_state}
        for name, method in methods.items():
            if vars(cls).get(name) is None:
                setattr(cls, name, method)
        result: type[T] = cls
        return result

    return define


@cache
def params(frozen: bool, slots: bool, eq: bool, kw_only: bool) -> object:
    """Return what `dataclass` notes on a class about these options."""
    decorate = dataclass(frozen=frozen, slots=slots, eq=eq, kw_only=kw_only)
    return vars(decorate(type("Sample", (), {"__doc__": "A sample."})))["__dataclass_params__"]


def compiled_methods(cls: Any, frozen: bool, eq: bool) -> dict[str, Any]:
    """Return `__init__`, and with `eq` also `__eq__` and `__hash__`."""
    members = fields(cls)
    lines = [*init_lines(cls, members, frozen)]
    if eq:
        key = "".join(f"self.{member.name}," for member in members if member.compare)
        lines += [
            "def __eq__(self, other):",
            " if other.__class__ is not self.__class__: return NotImplemented",
            f" return ({key}) == ({key.replace('self.', 'other.')})",
            f"def __hash__(self): return hash(({key}))" if frozen else "__hash__ = None",
        ]
    # The methods find the helpers in their closure, so their globals can be the class's module.
    source = "\n ".join(["def make(_fields, _set, _from_factory):", *lines, "return locals()"])
    scope: dict[str, Any] = {}
    exec(source, vars(sys.modules[cls.__module__]), scope)
    made = scope["make"](members, object.__setattr__, FROM_FACTORY)
    init = made["__init__"]
    init.__qualname__ = f"{cls.__qualname__}.__init__"  # for the errors of wrong calls
    init.__annotations__ = {m.name: m.type for m in members if m.init} | {"return": None}
    return {name: method for name, method in made.items() if name.startswith("__")}


def init_lines(cls: type, members: Sequence[Field[Any]], frozen: bool) -> Iterator[str]:
    positional = ["self"]
    keywords: list[str] = []
    body = []
    for index, member in enumerate(members):
        name = parameter = value = member.name
        if member.default_factory is not MISSING:
            parameter += "=_from_factory"
            value = f"_fields[{index}].default_factory()"
            if member.init:
                value += f" if {name} is _from_factory else {name}"
        elif member.default is not MISSING and (member.init or "__slots__" in vars(cls)):
            parameter += f"=_fields[{index}].default"
            value = name if member.init else f"_fields[{index}].default"
        elif not member.init:  # the class has its default, or `__post_init__` sets it
            continue
        if member.init:
            (keywords if member.kw_only else positional).append(parameter)
        body.append(f" _set(self, {name!r}, {value})" if frozen else f" self.{name} = {value}")
    yield f"def __init__({', '.join([*positional, '*', *keywords] if keywords else positional)}):"
    yield from body
    yield " self.__post_init__()" if hasattr(cls, "__post_init__") else " pass"


def frozen_methods(cls: Any) -> dict[str, Any]:
    """Return the methods that refuse changes. A plain subclass may add attributes of its own."""
    names = {member.name for member in fields(cls)}

    def assign(self: Any, name: str, value: object) -> None:
        if type(self) is cls or name in names:
            raise FrozenInstanceError(f"cannot assign to field {name!r}")
        super(cls, self).__setattr__(name, value)

    def delete(self: Any, name: str) -> None:
        if type(self) is cls or name in names:
            raise FrozenInstanceError(f"cannot delete field {name!r}")
        super(cls, self).__delattr__(name)

    return {"__setattr__": assign, "__delattr__": delete}


@recursive_repr()
def format_record(self: Any) -> str:
    values = (f"{m.name}={getattr(self, m.name)!r}" for m in fields(self) if m.repr)
    return f"{type(self).__qualname__}({', '.join(values)})"


def get_state(self: Any) -> list[Any]:
    return [getattr(self, member.name) for member in fields(self)]


def set_state(self: Any, state: Sequence[Any]) -> None:
    for member, value in zip(fields(self), state, strict=False):
        object.__setattr__(self, member.name, value)
