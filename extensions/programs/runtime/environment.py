"""Give a checked program a process id, thread id and host name that are the same in every check.

The functions that return them are replaced by *stubs* during the program's steps. Callers in the
standard library still get the real answers, which they need for their own bookkeeping and for logs.
Further stubs cover imports, log records and `os.putenv`.
"""

from __future__ import annotations

import logging
import os
import platform
import sys
import weakref
from collections.abc import Callable, Iterable
from functools import cache
from importlib import metadata
from itertools import repeat
from operator import itemgetter
from pkgutil import resolve_name
from typing import Any
from zlib import crc32

from roamcheck.nodes.analysis.origins import top_level
from roamcheck.nodes.class_node import CURRENT, Node
from roamcheck.nodes.support.host_threads import OwnAttribute, has_host_threads

from .thread_locals import running_worker

MAX_PROCESS_ID = 2**22  # as on Linux
# These modules read files or ask the system, but only for facts that stay fixed during a check.
INSTALLATION_MODULES = (
    *("importlib.metadata", "importlib_metadata", "importlib.resources", "importlib.util"),
    *("pkg_resources", "pkgutil", "platform", "sysconfig", "mimetypes", "zoneinfo", "gettext"),
)
REAL_PLATFORM = platform.uname
FIND_AND_LOAD = vars(sys.modules["_frozen_importlib"])["_find_and_load"]
INIT_LOG_RECORD = logging.LogRecord.__init__
read_finalizer_state = itemgetter("_registry", "_index_iter", "_registered_with_atexit")


def process_id(node: Node) -> int:
    """Return a process id derived from the node's name. A restart keeps it, as in a container."""
    return 2 + crc32(node.name.encode()) % (MAX_PROCESS_ID - 2)


def thread_id(node: Node) -> int:
    worker = running_worker()
    return process_id(node) + (0 if worker is None else worker.number)


def host_name(node: Node) -> str:
    return node.name


def system_names(node: Node) -> os.uname_result:
    system, _, *rest = REAL_SYSTEM
    return os.uname_result((system, node.name, *rest))


def platform_names(node: Node) -> platform.uname_result:
    real = REAL_PLATFORM()
    return platform.uname_result(real.system, node.name, real.release, real.version, real.machine)


def make_log_record(_node: Node, /, *arguments: Any, **options: Any) -> None:
    """Initialize a `LogRecord` with the real time, so that logging never reads the virtual
    clock.
    """
    as_real(INIT_LOG_RECORD, *arguments, **options)


def as_real(function: Callable[..., object], /, *arguments: Any, **options: Any) -> None:
    """Call a function with the current step hidden, so that our stubs call the real functions."""
    previous = CURRENT.set(None)
    try:
        function(*arguments, **options)
    finally:
        CURRENT.reset(previous)


def import_unless_missing(_node: Node, name: str, importer: object, **options: bool) -> object:
    """Import a module as importlib's `_find_and_load` does, but cache failures.

    A failed import is slow, and some libraries try one on every call. The cache key includes
    `sys.path`, since another path may succeed.
    """
    if options.get("lazy_submodule"):  # a missing module then raises no error
        return FIND_AND_LOAD(name, importer, **options)
    effects: Any = CURRENT.value
    missing = effects.references.globals.missing_modules  # messages, shared by all programs
    if (key := (name, *sys.path)) in missing and name not in sys.modules:
        raise ModuleNotFoundError(missing[key], name=name)
    try:
        return FIND_AND_LOAD(name, importer)
    except ModuleNotFoundError as error:
        if error.name == name:  # not a module that this one imports
            missing[key] = str(error)
        raise


def for_programs(name: str, answer: Callable[..., Any]) -> Callable[..., Any]:
    """Return a stub for the function `name` that gives programs the result of `answer(node, ...)`.

    Callers in the standard library get the real function.
    """
    original = resolve_name(name)

    def stub(node: Node, /, *arguments: object, **options: object) -> Any:
        caller = sys._getframe(2)  # behind the stub's dispatcher
        if top_level(str(caller.f_globals.get("__name__"))) in sys.stdlib_module_names:
            return original(*arguments, **options)
        return answer(node, *arguments, **options)

    return stub


# `metadata.version` is cached, since it reads files and each restored copy of a node calls it.
cached_version = cache(metadata.version)
ANSWERS: dict[str, Callable[..., Any]] = {
    "os.getpid": process_id,
    "os.getppid": lambda node: 1,
    "threading.get_ident": thread_id,
    "threading.get_native_id": thread_id,
    "socket.gethostname": host_name,
    "socket.getfqdn": lambda node, name="": name or node.name,
    "platform.node": host_name,
    "platform.uname": platform_names,
    "importlib.metadata.version": lambda node, distribution_name: cached_version(distribution_name),
}
if hasattr(os, "uname"):
    REAL_SYSTEM = os.uname()
    ANSWERS["os.uname"] = system_names
ENVIRONMENT = {name: for_programs(name, answer) for name, answer in ANSWERS.items()}
# Make these calls do nothing: a program has its own `os.environ`, and starts no subprocess.
ENVIRONMENT |= dict.fromkeys(("os.putenv", "os.unsetenv"), lambda node, *_: None)
if hasattr(os, "_clearenv"):  # `os.environ.clear` calls it, where the C library has `clearenv`
    ENVIRONMENT["os._clearenv"] = lambda node: None
ENVIRONMENT["_frozen_importlib._find_and_load"] = import_unless_missing
ENVIRONMENT["logging.LogRecord.__init__"] = make_log_record


class OwnFinalizers:
    """A context in which new `weakref.finalize` objects go into a node's own `registry`.

    They are then part of the node's state. Their callbacks run only in its steps: not when the
    checker discards a copy of the node, and not at exit.
    """

    def __init__(self, registry: dict[Any, Any]) -> None:
        self.registry = registry

    def __enter__(self) -> None:
        finalize: Any = weakref.finalize
        self.saved = read_finalizer_state(vars(finalize))
        # The index only gives the order at exit, and True keeps the exit hook from being installed.
        own: Iterable[object] = self.registry, repeat(0), True
        if has_host_threads():
            own = map(OwnAttribute, own, self.saved)
        finalize._registry, finalize._index_iter, finalize._registered_with_atexit = own

    def __exit__(self, *_: object) -> None:
        finalize: Any = weakref.finalize
        finalize._registry, finalize._index_iter, finalize._registered_with_atexit = self.saved
