"""Copy the modules that implement the bundled protocols, and replace some of their functions.

Every changed algorithm enters a model in this way: a user's variant of a protocol, a deliberate
bug, or code that measures coverage. The copies refer to each other and are not in `sys.modules`, so
the originals are unaffected.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from types import CellType, FunctionType, ModuleType
from typing import Any

from roamcheck.nodes.analysis.origins import top_level
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.warning_codes import Code, CodedWarning
from roamcheck.spec.protocols import MODULES

Function = tuple[str, str]  # (module name, function name)
# The short name of each module, by its import name.
MODULE_NAMES = {module.__name__: name for name, module in MODULES.items()}


def function_name(value: object) -> Function | None:
    """Return (module, name) for a protocol's top-level function or its copy, or else None."""
    if not isinstance(value, FunctionType):
        return None
    # Do not use `__module__`: `functools.wraps` copies it to a user's wrapper.
    module = MODULE_NAMES.get(value.__globals__.get("__name__", ""))
    is_top_level = value.__code__.co_qualname.isidentifier()
    return (module, value.__code__.co_name) if module and is_top_level else None


def copy_function(
    function: FunctionType, namespace: dict[str, Any], closure: tuple[CellType, ...] | None
) -> FunctionType:
    """Return a copy of the function that has `namespace` as its globals."""
    # Copy the code object too. The checks for side effects identify code by its address, and must
    # tell the copy from the original.
    copy = FunctionType(function.__code__.replace(), namespace, function.__name__, None, closure)
    copy.__defaults__ = function.__defaults__
    copy.__kwdefaults__ = function.__kwdefaults__
    copy.__qualname__ = function.__qualname__
    vars(copy).update(vars(function))
    return copy


class Substitution:
    """A private copy of every protocol module. Call `link` before using the copies.

    Each module is copied from the argument `modules` if it is there, or else from the original.
    """

    def __init__(self, modules: Mapping[str, ModuleType]) -> None:
        self.modules: dict[str, ModuleType] = {}
        self.bodies: dict[Function, FunctionType] = {}  # the functions as they were defined
        for name, module in {**MODULES, **modules}.items():
            copy = self.modules[name] = ModuleType(module.__name__)
            vars(copy).update(vars(module))
            for key, value in vars(module).items():
                if isinstance(value, FunctionType) and value.__globals__ is vars(module):
                    body = copy_function(value, vars(copy), value.__closure__)
                    vars(copy)[key] = self.bodies[name, key] = body

    def link(self, replacements: Mapping[Function, Callable[..., Any]]) -> dict[str, ModuleType]:
        """Make the copied modules refer to each other and to `replacements`, and return them."""
        functions = {**self.bodies, **replacements}
        for module in self.modules.values():
            for key, value in vars(module).items():
                if (name := function_name(value)) in functions:
                    vars(module)[key] = functions[name]
                elif isinstance(value, ModuleType) and value.__name__ in MODULE_NAMES:
                    vars(module)[key] = self.modules[MODULE_NAMES[value.__name__]]
        return self.modules


def assigned_functions() -> Iterator[str]:
    """Yield "module.function" for each protocol function that has been monkeypatched."""
    for name, module in MODULES.items():
        for key, value in vars(module).items():
            if isinstance(value, FunctionType):
                author = value.__globals__.get("__name__", "")
                is_renamed = function_name(value) and key not in (value.__name__, "on_pub_once")
            elif callable(value) and not isinstance(value, type):
                author = type(value).__module__
                is_renamed = isinstance(value, partial) or hasattr(value, "__wrapped__")
            else:
                continue
            package = top_level(author)
            is_known = package == "roamcheck" or package in sys.stdlib_module_names
            if is_renamed or not is_known or package == "unittest":
                yield f"{name}.{key}"


def assignment_problem() -> CodedWarning | None:
    """Return a warning if any protocol function has been monkeypatched, or else None."""
    if not (names := ", ".join(assigned_functions())):
        return None
    return CodedWarning(
        Code.PATCHED_MODULE,
        f"{names} was assigned to, which sweeps, executors and traces do not see; use"
        " roamcheck.variant(base, replace={...}) instead",
    )


def require_unassigned() -> None:
    """Raise UsageError if a protocol is monkeypatched, which other processes would not see."""
    if problem := assignment_problem():
        raise UsageError(problem)
