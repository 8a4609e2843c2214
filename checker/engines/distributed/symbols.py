"""Process-independent names for the classes, functions and sentinels that occur in states.

Python compares these by address, and many cannot be imported: a class may be local to a function
or come from a notebook. So every process walks its own copy of the network in the same order. An
object is named `module:qualname`; namesakes are told apart by the path on which they were found.
"""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from dis import get_instructions
from functools import cached_property, partial
from importlib import import_module
from types import BuiltinFunctionType, CodeType, FunctionType, MethodType, ModuleType
from typing import Any

from roamcheck.checker.projects import is_user_path
from roamcheck.spec.identity import SCALARS, attributes, canonical, is_standard

DEFINITIONS = (type, FunctionType, BuiltinFunctionType)
WRAPPERS: dict[type, tuple[str, ...]] = {
    partial: ("func", "args", "keywords"),
    MethodType: ("__func__", "__self__"),
    staticmethod: ("__func__",),
    classmethod: ("__func__",),
    property: ("fget",),
    cached_property: ("func",),
}


class SymbolTable:
    """Names the objects reachable from `root`, and any class of an imported module.

    `modules` are imported on demand, since a handler may import them only when it runs.
    """

    def __init__(self, root: object = None, modules: Collection[str] = ()) -> None:
        symbols = [(path, item) for path, item in reachable(root) if is_symbol(item)]
        uses = Counter(qualified_name(item) for _, item in symbols)
        self.modules, self.objects = modules, dict[str, Any]()
        for path, item in symbols:
            name = qualified_name(item)
            self.objects[name if uses[name] == 1 else f"{name} at {path}"] = item
        self.names = {id(item): name for name, item in self.objects.items()}

    def name(self, item: object) -> str:
        return self.names.get(id(item)) or qualified_name(item)

    def resolve(self, name: str) -> Any:
        """Return the object with this name. Raises LookupError."""
        if name not in self.objects:
            module, _, path = name.partition(":")
            if module in self.modules and module not in sys.modules:
                import_module(module)
            target: Any = sys.modules.get(module)
            for part in path.split("."):
                target = getattr(target, part, None)
            if not isinstance(target, type):
                raise LookupError(f"{name} is not defined by the model")
            self.objects[name] = target
        return self.objects[name]


def is_symbol(item: Any) -> bool:
    """Return whether `item` is compared by address, so that a copy would be another state."""
    kind: Any = type(item)
    return isinstance(item, DEFINITIONS) or kind.__eq__ is object.__eq__


def qualified_name(item: Any) -> str:
    if isinstance(item, DEFINITIONS):
        return f"{item.__module__}:{item.__qualname__}"
    return f"{qualified_name(type(item))} object"


def reachable(root: object) -> list[tuple[str, Any]]:
    """Return each object that `root` refers to, with the first path to it in BFS order."""
    queue, seen = [("", root)], {id(root)}
    for path, item in queue:  # the queue grows during the loop
        for edge, child in references(item):
            if type(child) not in SCALARS and id(child) not in seen:
                seen.add(id(child))
                queue.append((f"{path}/{edge}", child))
    return queue


def references(item: Any) -> Iterator[tuple[object, Any]]:
    """Yield the objects that `item` refers to, with labels. Library code is not entered."""
    if isinstance(item, FunctionType):
        yield from function_references(item)
    elif isinstance(item, type | ModuleType):
        if is_user_code(item):
            for name, member in sorted(vars(item).items()):
                if not name.startswith("__") or isinstance(member, FunctionType):
                    yield name, member
            yield from enumerate(item.__bases__ if isinstance(item, type) else ())
    elif type(item) in WRAPPERS:
        yield from ((name, getattr(item, name)) for name in WRAPPERS[type(item)])
    else:
        yield "type", type(item)
        yield from members(item)
        if is_user_code(type(item)) or is_roamcheck(type(item)):
            yield from sorted(attributes(item).items())
        elif callable(item):
            yield "wrapped", getattr(item, "__wrapped__", None)


def members(item: Any) -> Iterator[tuple[object, Any]]:
    """Yield a container's items. Unordered ones are skipped unless their encoding is unique."""
    if isinstance(item, tuple | list):
        yield from enumerate(item)
    elif isinstance(item, dict | set | frozenset):
        labelled = sorted(((canonical(key).decode(), key) for key in item), key=lambda p: p[0])
        uses = Counter(label for label, _ in labelled)
        for label, key in labelled:
            if uses[label] == 1:
                yield f"key {label}", key
                yield label, item[key] if isinstance(item, Mapping) else None


def function_references(function: FunctionType) -> Iterator[tuple[object, Any]]:
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
        with suppress(ValueError):  # an unbound variable
            yield name, cell.cell_contents
    yield from enumerate(function.__defaults__ or ())
    yield from sorted((function.__kwdefaults__ or {}).items())
    if is_user_code(function):
        for name in sorted({*global_names(function.__code__)}):
            yield name, function.__globals__.get(name)


def global_names(code: CodeType) -> Iterator[str]:
    yield from (op.argval for op in get_instructions(code) if op.opname == "LOAD_GLOBAL")
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from global_names(constant)


def module_name(definition: Any) -> str:
    return str(definition.__name__ if isinstance(definition, ModuleType) else definition.__module__)


def is_roamcheck(definition: Any) -> bool:
    return module_name(definition).partition(".")[0] == "roamcheck"


def is_user_code(definition: Any) -> bool:
    """Return whether a class, function or module is neither roamcheck's nor a library's."""
    name = module_name(definition)
    if name == "__main__":  # on an executor, the module of that name is Spark's worker
        return True
    if is_standard(definition) or is_roamcheck(definition):
        return False
    file = getattr(sys.modules.get(name), "__file__", None)
    return file is None or name in sys.stdlib_module_names or is_user_path(file)
