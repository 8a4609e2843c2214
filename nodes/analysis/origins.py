"""Classify modules by who wrote them, which decides how closely the guards look at their code."""

from __future__ import annotations

import os
import sys
import sysconfig
from collections.abc import Iterable, Mapping
from enum import Enum, auto
from types import CodeType, ModuleType
from typing import Any

MAX_PLACES = 3  # in one warning
STANDARD_LIBRARY = sysconfig.get_path("stdlib") + os.sep
OWN_PACKAGES = tuple(
    f"roamcheck.{name}."
    for name in ("app", "checker", "model", "native", "nodes", "server", "simulator", "spec")
)
# These read clocks and files and keep caches, but return nothing that a protocol acts on.
DIAGNOSTIC_PACKAGES = frozenset(
    {"logging", "warnings", "_py_warnings", "traceback", "linecache", "pdb", "bdb"}
    | {"pytest", "_pytest", "hypothesis", "coverage", "debugpy", "IPython", "ipykernel"}
    | {"rich", "loguru", "structlog", "tqdm", "colorama", "icecream", "matplotlib"}
)
# Treated like the standard library: large, and with internal caches.
GENERAL_PACKAGES = frozenset(
    {"attr", "attrs", "typing_extensions", "six", "pydantic", "pydantic_core"}
    | {"numpy", "scipy", "pandas", "numba"}
)


class Origin(Enum):
    USER = auto()
    LIBRARY = auto()
    STANDARD = auto()
    DIAGNOSTIC = auto()
    CHECKER = auto()

    @property
    def is_checked(self) -> bool:
        """Whether the code is part of the system under test."""
        return self in (Origin.USER, Origin.LIBRARY)


def top_level(name: str) -> str:
    return name.partition(".")[0]


def is_user_path(path: str) -> bool:
    """Return whether a file is outside the standard library and the installed packages."""
    is_installed = not {"site-packages", "dist-packages"}.isdisjoint(path.split(os.sep))
    return not is_installed and not path.startswith(STANDARD_LIBRARY)


def is_source_name(file: str) -> bool:
    """Return whether a file is named like Python source, in any case, as Windows allows."""
    return file.lower().endswith(".py")


def origin_of(namespace: Mapping[str, Any]) -> Origin:
    """Return the origin of the module that has these globals."""
    name = str(namespace.get("__name__"))
    file = namespace.get("__file__")
    package = top_level(name)
    if name == "roamcheck" or f"{name}.".startswith(OWN_PACKAGES):
        return Origin.CHECKER
    # Tested before the package's name, since a user's file may be named like a library.
    if isinstance(file, str) and is_source_name(file) and is_user_path(file):
        return Origin.USER
    if package in DIAGNOSTIC_PACKAGES:
        return Origin.DIAGNOSTIC
    if package in sys.stdlib_module_names or package in GENERAL_PACKAGES:
        return Origin.STANDARD
    # A module without a file was defined interactively or dynamically.
    return Origin.LIBRARY if file else Origin.USER


def module_origin(name: object) -> Origin:
    """Return the origin of a module by its name; it need not be imported."""
    return origin_of(getattr(sys.modules.get(str(name)), "__dict__", {"__name__": name}))


def module_name(definition: Any) -> str:
    return str(definition.__name__ if isinstance(definition, ModuleType) else definition.__module__)


def is_standard(definition: Any) -> bool:
    """Return whether a class, function or module belongs to the standard library."""
    name = module_name(definition)
    # A class that was created dynamically claims one of these modules, but is not found in it.
    if name in ("types", "abc") and isinstance(definition, type):
        return hasattr(sys.modules[name], definition.__name__)
    return top_level(name) in sys.stdlib_module_names


def is_roamcheck(definition: Any) -> bool:
    return top_level(module_name(definition)) == "roamcheck"


def is_user_code(definition: Any) -> bool:
    """Return whether a class, function or module is neither roamcheck's nor a library's."""
    name = module_name(definition)
    if name == "__main__":  # on an executor, the module of that name is Spark's worker
        return True
    if is_standard(definition) or is_roamcheck(definition):
        return False
    # What still claims a standard module was created dynamically, as by `make_dataclass`.
    return name in sys.stdlib_module_names or module_origin(name) is Origin.USER


def location(code: CodeType, line: int | None) -> str:
    """Return "model.py:7", or "package/module.py:7" for an installed library."""
    _, installed, path = code.co_filename.rpartition(f"-packages{os.sep}")
    return f"{path if installed else os.path.basename(path)}:{line or code.co_firstlineno}"


def format_places(places: Iterable[str]) -> str:
    distinct = [*dict.fromkeys(places)]
    rest = len(distinct) - MAX_PLACES
    return ", ".join(distinct[:MAX_PLACES]) + (f" and {rest} more" if rest > 0 else "")
