"""Tell whether a module belongs to the user, a library, Python itself or roamcheck.

That `Origin` decides how closely the checks for impure code (the *guards*) look at the module. This
file also shortens file paths for messages.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Iterable, Mapping
from contextlib import suppress
from enum import Enum, auto
from functools import cache
from hashlib import sha256
from types import CodeType, FrameType, ModuleType
from typing import Any
lazy from base64 import urlsafe_b64encode

from roamcheck.nodes import module_roles as roles

MAX_PLACES = 3  # in one warning
LARGE_LIBRARY = 250_000  # bytes of source: twice sortedcontainers, and 4% of networkx
STANDARD_LIBRARY = os.path.dirname(os.__file__) + os.sep
# Packages that read clocks and files and keep caches, but return nothing that a protocol acts on.
DIAGNOSTIC_PACKAGES = frozenset(
    {"logging", "warnings", "_py_warnings", "traceback", "linecache", "pdb", "bdb"}
    | {"pytest", "_pytest", "hypothesis", "coverage", "debugpy", "IPython", "ipykernel"}
    | {"rich", "loguru", "structlog", "tqdm", "colorama", "icecream", "matplotlib"}
)
DEBUGGER_MODULES = ("pydevd", "_pydevd_")  # the prefixes of pydevd, the debugger inside debugpy
DEBUGGER_WRAPPERS = "_pydev_bundle."  # they start threads and processes for the model too
# Large packages with internal caches, which are treated like the standard library.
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


ORIGINS: dict[str, tuple[object, object, Origin]] = {}  # by module: its spec, file and origin


def top_level(name: str) -> str:
    return name.partition(".")[0]


def is_user_path(path: str) -> bool:
    """Return whether a file is outside the standard library and the installed packages."""
    is_installed = not {"site-packages", "dist-packages"}.isdisjoint(path.split(os.sep))
    return not is_installed and not path.startswith(STANDARD_LIBRARY)


def is_installed_elsewhere(module: str, file: str) -> bool:
    """Return whether an installer wrote a module's file, as `pip install --target` does.

    Such a folder may also hold the user's code. So the file must be listed in the RECORD of a
    distribution there, and be unchanged.
    """
    depth = module.count(".") + 1 + file.endswith(f"{os.sep}__init__.py")
    root, *parts = file.rsplit(os.sep, depth)
    recorded = recorded_hashes(root).get("/".join(parts))
    try:
        return recorded is not None and recorded == record_hash(file, os.stat(file).st_mtime_ns)
    except OSError:
        return False


@cache
def recorded_hashes(root: str) -> dict[str, str]:
    """Return the hash of each file that was installed in a folder, by its relative path."""
    hashes = {}
    with suppress(OSError):
        for name in os.listdir(root):
            if not name.endswith(".dist-info"):
                continue
            record = os.path.join(root, name, "RECORD")
            with suppress(OSError, ValueError), open(record, encoding="utf-8") as lines:
                for line in lines:
                    path, recorded, _size = line.rsplit(",", 2)
                    hashes[path] = recorded
    return hashes


@cache
def record_hash(file: str, _modified_at: int) -> str:
    """Return a file's hash in RECORD format. `_modified_at` makes the cache notice an edit."""
    with open(file, "rb") as source:
        digest = sha256(source.read()).digest()
    return f"sha256={urlsafe_b64encode(digest).decode().rstrip('=')}"


def is_source_name(file: str) -> bool:
    """Return whether a file is named like Python source, in any case, as Windows allows."""
    return file.lower().endswith(".py")


def origin_of(namespace: Mapping[str, Any]) -> Origin:
    """Return the origin of the module that has these globals."""
    name = str(namespace.get("__name__"))
    file = namespace.get("__file__")
    # The cached origin is valid while the module keeps its `__spec__`. Editing a file changes
    # nothing that runs until the next import or reload, which makes a new spec. A module without a
    # spec is told by the object that names its file, unless it was a library: it may have been run
    # again after an edit.
    spec = namespace.get("__spec__")
    known = ORIGINS.get(name)
    if known is None or known[0] is not spec or known[1] is not file:
        known = ORIGINS[name] = spec, file, classify(name, file)
    elif spec is None and known[2] is Origin.LIBRARY:
        return classify(name, file)
    return known[2]


def classify(name: str, file: object) -> Origin:
    package = top_level(name)
    if name == "roamcheck" or f"{name}.".startswith(roles.OWN_PACKAGES):
        return Origin.CHECKER
    # The base classes in `pubsub` call the user's hooks, so analyses must read them as user code.
    if f"{name}.".startswith(roles.PUBSUB):
        return Origin.USER
    # Test the path before the package's name, since a user's file may be named like a library.
    if (
        isinstance(file, str)
        and is_source_name(file)
        and is_user_path(file)
        and not is_installed_elsewhere(name, file)
    ):
        return Origin.USER
    if package in DIAGNOSTIC_PACKAGES or package.startswith(DEBUGGER_MODULES):
        return Origin.DIAGNOSTIC
    if package in sys.stdlib_module_names or package in GENERAL_PACKAGES:
        return Origin.STANDARD
    # A module without a file was defined interactively or dynamically.
    return Origin.LIBRARY if file else Origin.USER


def is_debuggers_call(frame: FrameType | None) -> bool:
    """Return whether pydevd has made a call, perhaps through the standard library or a wrapper."""
    while frame is not None:
        module = str(frame.f_globals.get("__name__"))
        is_wrapper = module.startswith(DEBUGGER_WRAPPERS)
        if not is_wrapper and origin_of(frame.f_globals) not in (Origin.STANDARD, Origin.CHECKER):
            return module.startswith(DEBUGGER_MODULES)
        frame = frame.f_back
    return False


def module_origin(name: object) -> Origin:
    """Return the origin of a module by its name; it need not be imported."""
    return origin_of(getattr(sys.modules.get(str(name)), "__dict__", {"__name__": name}))


def is_in_large_library(namespace: Mapping[str, Any]) -> bool:
    """Return whether a module belongs to a library with over `LARGE_LIBRARY` bytes of source.

    Such a library is too large to analyze everything that a name may refer to. The size is that of
    the files on disk, not of the loaded modules, so that all processes agree.
    """
    if origin_of(namespace) is not Origin.LIBRARY:
        return False
    package = sys.modules.get(top_level(str(namespace.get("__name__"))))
    top = getattr(package, "__dict__", namespace)
    return source_size(*top.get("__path__") or [str(top.get("__file__"))]) > LARGE_LIBRARY


@cache
def source_size(*paths: str) -> int:
    """Return the bytes of Python source in some files and folders."""
    inside = (os.path.join(d, name) for p in paths for d, _, names in os.walk(p) for name in names)
    sources = filter(is_source_name, (*paths, *inside))
    return sum(map(os.path.getsize, filter(os.path.isfile, sources)))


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
    # Do not look the module up: on a Spark executor, `__main__` is Spark's own worker.
    if name == "__main__":
        return True
    if is_standard(definition) or is_roamcheck(definition):
        return False
    # A class may claim a standard module without being in it. It was then created dynamically, as
    # by `make_dataclass`, and counts as the user's.
    return name in sys.stdlib_module_names or module_origin(name) is Origin.USER


def cell_or_path(path: str) -> str:
    """Return "cell In[3]" for a notebook's "…/ipykernel_7/1804289383.py", or else the path.

    This is not cached: a cell that runs again keeps its path, but gets a new number.
    """
    get_shell = getattr(sys.modules.get("IPython"), "get_ipython", None)
    if get_shell is not None:
        with suppress(AttributeError):  # no shell is running, or it is too old to name its cells
            if label := get_shell().compile.format_code_name(path):
                return f"cell {label[1]}"
    return path


def short_path(path: str) -> str:
    """Return the short name of a file or notebook cell, for use in messages."""
    return portable_path(cell_or_path(path))


@cache
def portable_path(path: str) -> str:
    """Return a short name for a file that is the same in every process.

    A user's file has no folder: "server.py". A library's file always has one, as in
    "uvicorn/server.py" or "site-packages/six.py".
    """
    root = library_root(path)
    if root is None:
        return os.path.basename(path)
    parts = path.removeprefix(root).split(os.sep)
    if len(parts) == 1:  # a module outside any package
        parts = path.split(os.sep)[-2:]
    return "/".join(parts)


def library_root(path: str) -> str | None:
    """Return the folder that a library's file is imported from, with a separator at its end."""
    for marker in (f"{os.sep}site-packages{os.sep}", f"{os.sep}dist-packages{os.sep}"):
        if marker in path:
            return path.rpartition(marker)[0] + marker
    if path.startswith(STANDARD_LIBRARY):
        return STANDARD_LIBRARY
    for folder in sys.path:  # as after `pip install --target`
        root = os.path.join(folder, "")
        relative = path.removeprefix(root)
        if relative != path and relative.replace(os.sep, "/") in recorded_hashes(folder):
            return root
    before, own, _ = path.rpartition(roles.OWN_PROGRAMS.replace(".", os.sep))
    return before if own and __file__.startswith(before) else None


def location(code: CodeType, line: int | None) -> str:
    """Return "model.py:7", or "package/module.py:7" for a library."""
    return f"{short_path(code.co_filename)}:{line or code.co_firstlineno}"


def format_places(places: Iterable[str]) -> str:
    distinct = [*dict.fromkeys(places)]
    rest = len(distinct) - MAX_PLACES
    return ", ".join(distinct[:MAX_PLACES]) + (f" and {rest} more" if rest > 0 else "")
