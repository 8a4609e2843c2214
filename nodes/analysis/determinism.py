"""Recognize code that has no source of nondeterminism, so that it need not always run twice.

The test is a whitelist over all that `mutation.ReachableState` reaches from a handler's input.
"""

from __future__ import annotations

import builtins
from collections import deque
from dataclasses import MISSING, fields, is_dataclass
from functools import cached_property, partial
from types import BuiltinFunctionType, CellType, FunctionType, MethodType, ModuleType
from typing import Any

from roamcheck.nodes.values.identity import SCALARS

from .field_reads import FIELD_DESCRIPTORS

PURE_MODULES = frozenset(
    {
        *("abc", "collections", "dataclasses", "enum", "itertools", "math", "reprlib", "typing"),
        *("bisect", "_bisect", "heapq", "_heapq", "operator", "_operator"),
        *("roamcheck.nodes.sends", "roamcheck.nodes.outcomes", "roamcheck.nodes.class_node"),
    }
)
PURE_BUILTINS = frozenset(
    {
        *("abs", "all", "any", "bool", "bytes", "chr", "dict", "divmod", "enumerate", "filter"),
        *("frozenset", "int", "isinstance", "iter", "len", "list", "map", "max", "min", "next"),
        *("ord", "range", "reversed", "round", "set", "sorted", "str", "sum", "tuple", "zip"),
    }
)
# The scan visits the parts of these.
CONTAINERS = frozenset(
    {
        *(tuple, frozenset, list, set, dict, deque, range, CellType, MethodType, partial),
        *(property, cached_property, staticmethod, classmethod, *SCALARS),
    }
)
INERT_TYPES = (*FIELD_DESCRIPTORS, "_abc_data", "Later")


def is_pure_library_value(value: Any) -> bool:
    """Return whether a value from outside the user's code always behaves in the same way."""
    if isinstance(value, ModuleType):
        return value.__name__ in PURE_MODULES
    if isinstance(value, type | FunctionType | BuiltinFunctionType):
        is_builtin = value.__module__ == "builtins" and value.__name__ in PURE_BUILTINS
        return is_builtin or value is object or value.__module__ in PURE_MODULES
    return type(value) in CONTAINERS or type(value).__name__ in INERT_TYPES


def is_pure_builtin(name: str) -> bool:
    value = getattr(builtins, name, None)
    return name in PURE_BUILTINS or (isinstance(value, type) and issubclass(value, Exception))


def has_pure_defaults(kind: type) -> bool:
    """Return False for a dataclass whose generated `__init__` may call unknown code."""
    factories = [field.default_factory for field in fields(kind)] if is_dataclass(kind) else []
    return all(factory in (MISSING, tuple, frozenset) for factory in factories)
