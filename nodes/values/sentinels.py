"""Find the sentinels of modules that `reachability.Scan` skips, such as the standard library.

Code compares a sentinel with `is`, so a state must hold it by reference rather than as a copy.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from types import ModuleType
from typing import Any

from roamcheck.nodes.analysis.definitions import is_roamcheck
from roamcheck.nodes.analysis.origins import Origin, module_origin

from .class_layout import ClassLayout
from .identity import is_standard


def singletons(layout: ClassLayout) -> Iterator[tuple[str, Any]]:
    """Yield a standard class's well-known instances, such as `dataclasses.MISSING`."""
    kind, module = layout.kind, str(layout.kind.__module__)
    is_special = (layout.has_identity and module != "builtins") or kind.__name__ == "timezone"
    if is_special and not layout.is_program and is_unscanned(kind):
        for name, item in sorted(getattr(sys.modules.get(module), "__dict__", {}).items()):
            if type(item) is kind:
                yield f"{module}:{name}", item


def is_unscanned(kind: type) -> bool:
    is_general = module_origin(kind.__module__) is Origin.STANDARD
    return is_general or is_standard(kind) or is_roamcheck(kind)


def bare_sentinels(module_name: str) -> Iterator[tuple[str, object]]:
    """Yield each `object()` among such a module's globals and class attributes, with its name."""
    module = sys.modules.get(module_name)
    if type(module) is not ModuleType or module_origin(module_name) is not Origin.STANDARD:
        return
    for name, item in [*vars(module).items()]:
        if type(item) is object:
            yield f"{module_name}:{name}", item
        elif issubclass(type(item), type) and vars(item).get("__module__") == module_name:
            for attribute, value in vars(item).items():
                if type(value) is object:
                    yield f"{module_name}:{name}.{attribute}", value
