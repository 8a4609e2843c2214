"""Recognize code that has no hidden source of results, so that it need not always be watched.

The test is a whitelist over all that a `Scan` has reached. Code that fails it takes the slow path:
every call runs under the profile hook, and a handler runs twice.
"""

from __future__ import annotations

import builtins
import io
from collections import deque
from dis import opmap
from functools import cached_property, partial, partialmethod, reduce
from itertools import islice
from types import BuiltinFunctionType, CellType, CodeType, FunctionType, MethodType, ModuleType
from typing import Any

from roamcheck.nodes.values.identity import SCALARS

from .bytecode import global_names
from .origins import Origin, is_roamcheck, is_user_code, module_name, module_origin, top_level
from .reachability import Scan

PURE_MODULES = frozenset(
    {
        *("abc", "collections", "dataclasses", "enum", "itertools", "math", "reprlib", "typing"),
        *("bisect", "_bisect", "heapq", "_heapq", "operator", "_operator", "_abc", "_collections"),
        *("copy", "fractions", "hashlib", "_hashlib", "json", "re", "struct", "_struct", "zlib"),
    }
)
PURE_BUILTINS = frozenset(
    {
        *("abs", "all", "any", "bool", "bytes", "chr", "dict", "divmod", "enumerate", "filter"),
        *("frozenset", "int", "isinstance", "iter", "len", "list", "map", "max", "min", "next"),
        *("ord", "range", "reversed", "round", "set", "sorted", "str", "sum", "tuple", "zip"),
        *("bin", "callable", "float", "format", "getattr", "hasattr", "hex", "issubclass", "pow"),
        *("print", "repr", "slice", "super", "type", "NotImplemented"),
    }
)
# The scan visits the parts of these.
CONTAINERS = frozenset(
    {
        *(tuple, frozenset, list, set, dict, deque, range, CellType, MethodType, partial),
        *(property, cached_property, staticmethod, classmethod, partialmethod, *SCALARS),
    }
)
INERT_TYPES = ("member_descriptor", "getset_descriptor", "wrapper_descriptor", "method_descriptor")
# The scan cannot vouch for a local import, or for a class body.
UNSCANNED_LOADS = {opmap[name] for name in ("IMPORT_NAME", "LOAD_NAME")}
ASSIGNMENTS = {
    opmap[f"{verb}_{noun}"] for verb in ("STORE", "DELETE") for noun in ("ATTR", "GLOBAL")
}
CELL_ASSIGNMENTS = {opmap["STORE_DEREF"], opmap["DELETE_DEREF"]}
UNFREEZING_NAMES = {"__setattr__", "__delattr__", "__dict__", "vars", "setattr", "delattr"}
CONSTRUCTORS = ("__init__", "__post_init__", "__new__", "__setattr__", "__delattr__")


class Traits:
    """What the code in a scan may do. `update` takes in what the scan has found since."""

    def __init__(self, scan: Scan) -> None:
        self.scan = scan
        self.is_predictable = True  # whether all that it uses is known to be pure
        self.can_unfreeze = False  # whether it may bypass `frozen=True`
        self.assigns = False  # whether it may rebind an attribute, a global or a closure variable
        self.codes_seen = 0
        self.values_seen = 0

    def update(self) -> None:
        scan = self.scan
        for code, namespace in islice(scan.code.values(), self.codes_seen, None):
            if not is_generated(code):
                self.add_code(code, namespace)
        values = islice(scan.visited.values(), self.values_seen, None)
        self.is_predictable = self.is_predictable and all(map(is_predictable, values))
        self.codes_seen = len(scan.code)
        self.values_seen = len(scan.visited)

    def add_code(self, code: CodeType, namespace: dict[str, Any]) -> None:
        opcodes = set(code.co_code[::2])
        bypasses_frozen = not UNFREEZING_NAMES.isdisjoint(code.co_names)
        # A frozen class's constructor may use `object.__setattr__` on its own new instance.
        self.can_unfreeze |= bypasses_frozen and code.co_name not in CONSTRUCTORS
        self.assigns |= bypasses_frozen or not opcodes.isdisjoint(ASSIGNMENTS)
        self.assigns |= bool(code.co_freevars) and not opcodes.isdisjoint(CELL_ASSIGNMENTS)
        used_builtins = (name for name in global_names(code) if name not in namespace)
        if not opcodes.isdisjoint(UNSCANNED_LOADS) or not all(map(is_pure_builtin, used_builtins)):
            self.is_predictable = False


def is_generated(code: CodeType) -> bool:
    """Return whether `@dataclass` or the compiler, for lazy annotations, has written the code."""
    return code.co_qualname.startswith("__create_fn__") or code.co_name == "__annotate__"


def is_predictable(value: Any) -> bool:
    """Return whether a value is deterministic, provided that the parts that the scan visits are."""
    kind = type(value)
    if kind in CONTAINERS or kind is object or kind.__name__ in INERT_TYPES:
        return True
    if value is object or value is reduce or value is partial:
        return True
    if kind is io.TextIOWrapper:  # as in `print(..., file=stderr)`
        return not value.closed and not value.readable()
    is_definition = issubclass(kind, type | ModuleType | FunctionType | BuiltinFunctionType)
    definition = value if is_definition else kind
    # A bound method of a C object has no module. The scan visits the object.
    if kind is BuiltinFunctionType and value.__module__ is None:
        return type(value.__self__) in CONTAINERS or value.__name__ == "__new__"
    module = module_name(definition)
    if module == "builtins":
        return definition in CONTAINERS or is_pure_builtin(definition.__name__)
    if is_user_code(definition) or is_roamcheck(definition):
        return True
    return top_level(module) in PURE_MODULES or module_origin(module) is Origin.DIAGNOSTIC


def is_pure_builtin(name: str) -> bool:
    value = getattr(builtins, name, None)
    return name in PURE_BUILTINS or (isinstance(value, type) and issubclass(value, Exception))
