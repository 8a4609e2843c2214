"""Work out where the instances of a class keep their state: in a dict, in slots or in a C base.

The checker needs this to freeze an object. A `ClassLayout` also says whether object identity
matters. It does for a list: sharing one list differs from having two equal lists.
"""

from __future__ import annotations

import sys
import types
from enum import Enum
from functools import _lru_cache_wrapper, cached_property
from logging import Logger
from struct import calcsize
from typing import Any, NewType, TypeVar

from roamcheck.nodes.class_node import Blueprint, Node
from roamcheck.nodes.counting import Symbolic
from roamcheck.nodes.support.class_caches import class_cache
from roamcheck.nodes.support.inspection import MISSING, NATIVE_FIELDS, class_member
from roamcheck.nodes.support.records import record
from roamcheck.nodes.values.identity import ExactTuple, is_standard
from roamcheck.nodes.values.sets import PLAIN_SETS

from .adapters import ADAPTERS, PLAIN, Adapter
lazy from .library_adapters import HASH, LIBRARY_ADAPTERS, SEED_SEQUENCE, pickle_adapter

# The checker's own subclasses, which are frozen as the built-in types that they stand for.
SUBSTITUTES: dict[type, type] = {ExactTuple: tuple, **PLAIN_SETS}
CACHED_HASH = "_attrs_cached_hash"  # depends on the hash seed; attrs recomputes it if it is None
ORIGINAL_CLASS = "_twin_of"  # if a check has subclassed a class, this attribute names the original
# Instances of these types count as code, and a state refers to them by name. Closures and bound
# methods are the exception: they are data.
PROGRAM_TYPES: tuple[Any, ...] = (
    *(type, Enum, Symbolic, Logger, TypeVar, NewType, sentinel, _lru_cache_wrapper),
    *(types.ModuleType, types.FunctionType, types.BuiltinFunctionType),
    *(types.MethodDescriptorType, types.WrapperDescriptorType, types.MemberDescriptorType),
    *(types.GetSetDescriptorType, types.EllipsisType, types.NotImplementedType),
)
# Immutable values whose attributes include lazily filled caches; pickling omits those.
PYTHON_VALUE_MODULES = ("fractions", "ipaddress", "pathlib", "typing")
NATIVE_VALUE_MODULES = ("builtins", "datetime", "decimal", "re", "types", "numpy")
EXCEPTION_FIELDS = ("args", "__cause__", "__context__", "characters_written")
HEAP_TYPE = 1 << 9  # CPython's Py_TPFLAGS_HEAPTYPE
POINTER = calcsize("P")
UNSET_SLOT = property()  # reading it raises AttributeError


@record(frozen=True, slots=True)
class ClassLayout:
    """Where the instances of the class `kind` keep their state, and how they are frozen."""

    kind: Any
    base: Any  # the nearest base class that is written in C
    adapter: Adapter  # reads and rebuilds the state of that base
    slots: dict[str, Any]  # descriptors, by their names in forms
    nullable: frozenset[str] = frozenset()  # slots that read as None while they are unset
    has_dict: bool = False
    has_identity: bool = False  # whether sharing an instance differs from copying it
    is_frozen: bool = False  # immutable, so code rarely depends on its identity
    is_program: bool = False  # instances are code, such as classes, and are held by name
    is_node: bool = False
    views: frozenset[str] = frozenset()  # attributes that are left out; see `cached_views`


@class_cache
def class_layout(kind: Any) -> ClassLayout:
    """Return the layout of a class, which depends mostly on its nearest base written in C."""
    base = kind = SUBSTITUTES.get(kind, kind)
    is_program = issubclass(kind, PROGRAM_TYPES)
    # A Fraction or a path caches results in its attributes. Its pickled state omits them.
    if package(kind) in PYTHON_VALUE_MODULES and is_standard(kind) and has_value_hash(kind):
        adapter = pickle_adapter(kind, needs_trial=False)
        return ClassLayout(kind=kind, base=kind, adapter=adapter, slots={}, is_program=is_program)
    while not is_native(base):
        base = base.__base__
    fields = exception_fields(base)
    slots = fields | python_slots(kind)
    views = cached_views(kind)
    if views or redefines_dict(kind):
        # Add a dummy slot, so that `Freezer.attributes` reads this object. The native fast path
        # skips objects that have both a dict and slots.
        slots[".views"] = UNSET_SLOT
    has_dict = bool(kind.__dictoffset__)
    # An immutable built-in, such as a date, is compared by value, so aliases of it do not matter.
    is_value = has_value_hash(base) and base is not memoryview
    is_value &= package(base) in NATIVE_VALUE_MODULES or issubclass(base, tuple)
    return ClassLayout(
        kind=kind,
        base=base,
        adapter=known_adapter(base) or default_adapter(base),
        slots=slots,
        nullable=frozenset(fields),
        has_dict=has_dict,
        has_identity=has_dict or bool(slots) or not (is_value or base is slice),
        is_frozen=is_value or is_frozen_class(kind),
        is_program=is_program,
        is_node=issubclass(kind, Node | Blueprint),
        views=views,
    )


def cached_views(kind: type) -> frozenset[str]:
    """Return the attributes in which a networkx graph keeps views of itself, such as `edges`.

    They appear when they are first read, and are never stale, so they are no state.
    """
    bases = (base for base in kind.__mro__ if package(base) == "networkx")
    members = ((name, member) for base in bases for name, member in vars(base).items())
    return frozenset(
        name
        for name, member in members
        if type(member) is cached_property and getattr(kind, name) is member
    )


def redefines_dict(kind: type) -> bool:
    """Return whether a class overrides `__dict__` with its own code, as a proxy does."""
    field = class_member(kind, "__dict__")
    return field is not MISSING and type(field) not in NATIVE_FIELDS


def package(kind: type) -> str:
    return str(kind.__module__).partition(".")[0]


def has_value_hash(kind: Any) -> bool:
    return kind.__hash__ not in (None, object.__hash__)


def known_adapter(kind: type) -> Adapter | None:
    """Return the adapter that was written for a C type, if there is one."""
    if kind in ADAPTERS or kind is object or package(kind) not in sys.stdlib_module_names:
        return ADAPTERS.get(kind)
    if package(kind).startswith("_") and "hexdigest" in vars(kind):  # the C types of `hashlib`
        return HASH
    return LIBRARY_ADAPTERS.get(kind)


def default_adapter(base: type) -> Adapter:
    """Return an adapter for a C type that has no dedicated one.

    If the type's instances are no larger than plain objects, they have no hidden state. Otherwise
    the pickle protocol is the only way to read that state.
    """
    # The fields of a built-in exception are read as slots, so they are not hidden state.
    if issubclass(base, BaseException):
        is_plain = package(base) == "builtins" or storage(base) <= storage(BaseException)
    else:
        is_plain = storage(base) <= storage(object) and not base.__itemsize__
    if is_plain:
        return PLAIN
    if (package(base), base.__name__) == ("numpy", "SeedSequence"):
        return SEED_SEQUENCE
    return pickle_adapter(base, needs_trial=package(base) not in ("datetime", "decimal"))


def storage(kind: type) -> int:
    """Return the size of an instance without the pointers to its dict and weak references."""
    # A variable-size object may keep its dict pointer after its items: a negative offset says so.
    has_trailing_dict = bool(kind.__itemsize__) and kind.__dictoffset__ == -POINTER
    pointers = (kind.__dictoffset__ > 0) + has_trailing_dict + (kind.__weakrefoffset__ > 0)
    return kind.__basicsize__ - POINTER * pointers


def is_native(kind: Any) -> bool:
    """Return whether a class may add state that is neither in `__dict__` nor in `__slots__`."""
    if not kind.__flags__ & HEAP_TYPE or known_adapter(kind):
        return True
    if getattr(vars(kind).get("__new__"), "__self__", None) is kind:  # its __new__ is written in C
        return True
    # Without `__slots__`, only C code can make an instance larger than one of its base.
    return "__slots__" not in vars(kind) and storage(kind) > storage(kind.__base__)


def python_slots(kind: type) -> dict[str, Any]:
    """Return the descriptors of all `__slots__` of a class and its bases, by names like ".x"."""
    slots: dict[str, Any] = {}
    for owner in reversed(kind.__mro__):
        if "__slots__" in vars(owner):
            for name, member in sorted(vars(owner).items()):
                if type(member) is types.MemberDescriptorType and member.__objclass__ is owner:
                    if (label := f".{name}") in slots:  # the inherited slot is hidden, but exists
                        slots[f"{label}#{len(slots)}"] = slots[label]
                    slots[label] = member
    return slots


def exception_fields(base: type) -> dict[str, Any]:
    """Return the descriptors of a built-in exception, except its traceback, which is not state."""
    if not issubclass(base, BaseException):
        return {}
    fields = {
        f".{name}": member
        for owner in base.__mro__
        if owner is not BaseExceptionGroup and package(owner) == "builtins"
        for name, member in vars(owner).items()
        if name in EXCEPTION_FIELDS or type(member) is types.MemberDescriptorType
    }
    return dict(sorted(fields.items()))  # setting __cause__ overwrites __suppress_context__


def is_frozen_class(kind: Any) -> bool:
    """Return whether a class is a frozen dataclass or attrs class that is compared by value."""
    params = vars(kind).get("__dataclass_params__")
    is_frozen_attrs = getattr(kind.__setattr__, "__name__", "") == "_frozen_setattrs"
    return bool(is_frozen_attrs or (params and params.frozen)) and kind.__eq__ is not object.__eq__
