"""Provide `@record`, a `@dataclass` that takes a fifth of the time to define, for a quick start.

`dataclass` compiles six methods for each frozen class. For all our classes, that would take a
quarter of the time of a small check. `record` compiles only `__init__`, `__eq__` and `__hash__`,
whose speed matters, and each only on first use. The result is a real dataclass. Use `record` for
classes that most checks import.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Sequence
from dataclasses import MISSING, FrozenInstanceError, dataclass, field, fields
from reprlib import recursive_repr
from typing import Any, dataclass_transform

FROM_FACTORY = object()  # the default of a parameter whose field has a `default_factory`


@dataclass_transform(field_specifiers=(field,))
def record[T](
    *,
    frozen: bool = False,
    slots: bool = False,
    eq: bool = True,
    repr: bool = True,
    kw_only: bool = False,
) -> Callable[[type[T]], type[T]]:
    """Like `dataclass`, for a class that has no `InitVar`."""

    def define(plain: Any) -> Any:
        plain.__doc__ = plain.__doc__ or plain.__name__  # `dataclass` is slow to make one up
        must_freeze = frozen and hasattr(plain, "__dataclass_params__")  # it inherits a dataclass
        cls: Any = dataclass(
            init=False, repr=False, eq=False, frozen=must_freeze, slots=slots, kw_only=kw_only
        )(plain)
        # `dataclass` reads these parameters to decide whether a subclass may be frozen.
        params = cls.__dataclass_params__
        params.init = True
        params.repr = repr
        params.eq = eq
        params.frozen = frozen
        methods: dict[str, Any] = {"__init__": Deferred(cls, "__init__", init_lines)}
        if repr:
            methods["__repr__"] = format_record
        if eq:
            methods["__eq__"] = Deferred(cls, "__eq__", eq_lines)
            methods["__hash__"] = Deferred(cls, "__hash__", hash_lines) if frozen else None
        if frozen:
            methods |= frozen_methods(cls)
        if frozen and slots:  # unpickling would otherwise assign to the fields
            methods |= {"__getstate__": get_state, "__setstate__": set_state}
        for name, method in methods.items():
            if vars(cls).get(name) is None:
                setattr(cls, name, method)
        return cls

    return define


class Deferred:
    """A descriptor that compiles a method from `lines` on first lookup, and replaces itself."""

    def __init__(self, cls: Any, name: str, lines: Callable[[Any], Iterator[str]]) -> None:
        self.cls = cls
        self.name = name
        self.lines = lines

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        cls = self.cls
        name = self.name
        # The method finds the helpers in its closure, so its globals can be the class's module.
        lines = ["def make(_fields, _set, _from_factory):", *self.lines(cls), f"return {name}"]
        scope: dict[str, Any] = {}
        exec("\n ".join(lines), vars(sys.modules[cls.__module__]), scope)
        method = scope["make"](fields(cls), object.__setattr__, FROM_FACTORY)
        method.__qualname__ = f"{cls.__qualname__}.{name}"  # for the errors of wrong calls
        if name == "__init__":
            types = {member.name: member.type for member in fields(cls) if member.init}
            method.__annotations__ = types | {"return": None}
        setattr(cls, name, method)
        return method.__get__(instance, owner)


def compared(cls: Any, instance: str) -> str:
    """Return source code such as "(self.a,self.b,)" for the fields that `==` compares."""
    return f"({''.join(f'{instance}.{m.name},' for m in fields(cls) if m.compare)})"


def eq_lines(cls: Any) -> Iterator[str]:
    yield "def __eq__(self, other):"
    yield " if other.__class__ is not self.__class__: return NotImplemented"
    yield f" return {compared(cls, 'self')} == {compared(cls, 'other')}"


def hash_lines(cls: Any) -> Iterator[str]:
    yield f"def __hash__(self): return hash({compared(cls, 'self')})"


def init_lines(cls: Any) -> Iterator[str]:
    frozen = cls.__dataclass_params__.frozen
    positional = ["self"]
    keywords: list[str] = []
    body = []
    for index, member in enumerate(fields(cls)):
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
    """Return the `__setattr__` and `__delattr__` that make `cls` frozen.

    Attributes that a subclass adds can still be changed.
    """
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
