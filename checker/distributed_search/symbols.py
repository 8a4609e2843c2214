"""Name the classes, functions and sentinels in states, so that Spark processes can exchange them.

Python compares these objects by address, and many cannot be imported: a class may be local to a
function or come from a notebook. So every process finds them by walking its own copy of the user's
network, in the same order. An object is named `module:qualname`. Objects with the same name are
told apart by the path on which the walk found them.
"""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Collection
from importlib import import_module
from types import BuiltinFunctionType, FunctionType
from typing import Any

from roamcheck.nodes.objects.definitions import reachable
from roamcheck.nodes.objects.references import References

DEFINITIONS = (type, FunctionType, BuiltinFunctionType)


class SymbolTable(References):
    """A table that finds a model's classes, functions and sentinels by name.

    A class may come from any imported module. A function must be reachable from `root`, so that
    stored bytes cannot choose code to run. Only the listed `modules` are imported on demand. That
    is needed if a handler has imported a module in another process only.
    """

    def __init__(self, root: object = None, modules: Collection[str] = ()) -> None:
        """Name the classes, functions and sentinels that are reachable from `root`.

        Objects with the same qualified name are told apart by their path from `root`.
        """
        super().__init__()
        self.modules = modules
        symbols = [(path, item) for path, item in reachable(root) if is_symbol(item)]
        uses = Counter(qualified_name(item) for _, item in symbols)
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
            # Only classes are looked up, so that stored bytes cannot name a function to call.
            if not isinstance(target, type):
                raise LookupError(f"{name} is not defined by the model")
            self.objects[name] = target
        return self.objects[name]


def is_symbol(item: Any) -> bool:
    """Return whether `item` must be sent by name, since a copy would not compare equal to it."""
    kind: Any = type(item)
    return isinstance(item, DEFINITIONS) or kind.__eq__ is object.__eq__


def qualified_name(item: Any) -> str:
    if isinstance(item, DEFINITIONS):
        return f"{item.__module__}:{item.__qualname__}"
    return f"{qualified_name(type(item))} object"
