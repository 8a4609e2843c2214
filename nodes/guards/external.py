"""Recognize the C functions that make a node's code impure: clocks, randomness and I/O."""

from __future__ import annotations

import ast
import datetime
import io
import logging
import time
from functools import lru_cache
from inspect import getattr_static
from itertools import islice
from types import BuiltinFunctionType, FrameType, ModuleType
from typing import Any

from roamcheck.nodes.analysis.bytecode import argument_count
from roamcheck.nodes.support import observer
from roamcheck.nodes.support.inspection import is_a, source_text
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .reachability import GLOBAL_RANDOM

REAL_FILES = "the check then really changes files, at every step that it tries"
CLOCKS = ("time", "monotonic", "perf_counter", "process_time", "thread_time", "clock_gettime")
# With a `latency`, class nodes get the model's time from these; see `nodes/clock.py`.
SERVED_CLOCKS = {
    name: getattr(time, name)
    for name in ("time", "time_ns", "monotonic", "monotonic_ns", "perf_counter", "perf_counter_ns")
}
# Functions of `time` that read the clock unless they get at least this many arguments.
CONVERSIONS = {"localtime": 1, "gmtime": 1, "ctime": 1, "asctime": 1, "strftime": 2}
FILE_CALLS = {
    *("open", "read", "write", "stat", "lstat", "access", "listdir", "scandir"),
    *("mkdir", "rmdir", "remove", "unlink", "rename", "replace"),
}
PROCESS_CALLS = {"getpid", "getppid", "putenv", "unsetenv", "_clearenv"}
SYSTEM_CALLS = {
    *("urandom", "getrandom", "times", "fork", "system", "posix_spawn", "pipe"),
    "timerfd_create",
    *PROCESS_CALLS,
    *FILE_CALLS,
}
FUNCTIONS = {
    "time": {*CLOCKS, *(f"{clock}_ns" for clock in CLOCKS), "sleep", *CONVERSIONS},
    "posix": SYSTEM_CALLS,
    "nt": SYSTEM_CALLS,
    "io": {"open"},
    "builtins": {"input"},
    "thread": {"start_new_thread", "start_joinable_thread"},
    "socket": {"getaddrinfo", "gethostbyname", "socketpair"},
    "select": {"select"},
    "ssl": {"RAND_bytes"},
    "uuid": {"generate_time_safe"},
}
RANDOM_METHODS = {"random", "getrandbits", "seed"}
DATE_METHODS = {"now", "utcnow", "today"}
FILE_METHODS = {"read", "readline", "readlines", "readinto"}
SOCKET_METHODS = {"bind", "connect", "connect_ex", "_accept", "send", "sendall", "sendto"} | {
    "recv",
    "recv_into",
    "recvfrom",
}
SUSPECT_NAMES = frozenset[str]().union(
    *FUNCTIONS.values(), RANDOM_METHODS, DATE_METHODS, FILE_METHODS, SOCKET_METHODS
)
observer.C_NAMES.update(SUSPECT_NAMES)


def external_name(function: Any) -> str | None:
    """Return the name of a C function if it may read a clock, draw randomness or perform I/O."""
    name = function.__name__
    owner = getattr(function, "__self__", None)
    if is_a(owner, ModuleType):
        # Name it as users write it: `posix.open` is "os.open", and `_io.open` is "open".
        module = owner.__name__.lstrip("_")
        prefix = {"posix": "os.", "nt": "os.", "io": "", "builtins": ""}.get(module, f"{module}.")
        return prefix + name if name in FUNCTIONS.get(module, ()) else None
    if owner is GLOBAL_RANDOM:
        return f"random.{name}"
    if name in DATE_METHODS and is_a(owner, type) and issubclass(owner, datetime.date):
        return f"{owner.__name__}.{name}"
    if name in FILE_METHODS and is_file(owner):
        return f"file.{name}"
    if name in SOCKET_METHODS and any(b.__module__ == "_socket" for b in type(owner).__mro__):
        return f"socket.{name.lstrip('_')}"
    return None


def uses_files(name: str) -> bool:
    """Return whether a result of `external_name` is an operation on files."""
    return name.startswith("file.") or name.removeprefix("os.") in FILE_CALLS


def uses_process(name: str) -> bool:
    """Return whether a result of `external_name` reads a process ID or sets the environment."""
    return name.removeprefix("os.") in PROCESS_CALLS


def only_varies(name: str) -> bool:
    """Return whether a result of `external_name` reads a clock or draws a random number."""
    owner, _, function = name.rpartition(".")
    is_source = owner in ("time", "random", "secrets", "uuid", "ssl")
    return is_source or function in ("urandom", "getrandom", "times", *DATE_METHODS)


def is_clock(value: object) -> bool:
    return value is time or (type(value) is BuiltinFunctionType and value in SERVED_CLOCKS.values())


def reads_clock(name: str) -> bool:
    """Return whether a result of `external_name` tells the time."""
    owner, _, function = name.rpartition(".")
    return owner == "time" or function in DATE_METHODS


def declaration(name: str) -> str:
    """Return the text `harmless=[name]`, which an error message suggests to allow `name`."""
    return f"harmless=[{name!r}]" + (f"; {REAL_FILES}" if name == "open" else "")


def is_file(stream: object) -> bool:
    """Return whether a stream reads from the operating system, unlike one in memory."""
    if isinstance(stream, io.TextIOWrapper):
        return is_file(stream.buffer)
    if isinstance(stream, io.BufferedReader | io.BufferedRandom):
        return is_file(stream.raw)
    return issubclass(type(stream), io.FileIO)  # a simulated file would fool `isinstance`


def external_call(frame: FrameType, function: Any) -> str | None:
    """Return the name of a C function that `frame` is calling, if the call uses the outside world.

    That means a clock, randomness or I/O; otherwise return None. A conversion such as `localtime`
    reads the clock only if it is given no time. `Random.seed` counts only if it is given no seed.
    """
    name = function.__name__
    if name in CONVERSIONS and argument_count(frame.f_code, frame.f_lasti) >= CONVERSIONS[name]:
        return None
    is_unseeded = name == "seed" and is_seeding_from_system(frame)
    return external_name(function) or ("random.Random" if is_unseeded else None)


def is_only_printed(frame: FrameType) -> bool:
    """Return whether the call that `frame` is making is an argument of `print` or of a logger."""
    code = frame.f_code
    line, _, column, _ = next(islice(code.co_positions(), frame.f_lasti // 2, None))
    source = source_text(code.co_filename, frame.f_globals)
    for call in call_statements(source) if line and column is not None else ():
        span = (call.lineno, call.col_offset), (call.end_lineno, call.end_col_offset)
        if span[0] < (line, column) < span[1]:
            scope = frame.f_builtins | frame.f_globals | dict(frame.f_locals)
            return is_printer(call.func, scope)
    return False


def is_printer(function: ast.expr, scope: dict[str, Any]) -> bool:
    if not isinstance(function, ast.Attribute):
        return lookup(function, scope) is print
    if isinstance(function.value, ast.Call):
        return lookup(function.value.func, scope) is logging.getLogger
    owner = lookup(function.value, scope)
    outputs = (logging.Logger, logging.LoggerAdapter, io.TextIOWrapper)
    return owner is logging or issubclass(type(owner), outputs)


def lookup(node: ast.expr, scope: dict[str, Any]) -> object:
    """Return the value of a dotted name without running any code, or None."""
    if isinstance(node, ast.Attribute):
        return getattr_static(lookup(node.value, scope), node.attr, None)
    return scope.get(node.id) if isinstance(node, ast.Name) else None


@lru_cache(8)
def call_statements(source: str) -> list[ast.Call]:
    """Return the calls whose result is discarded, unless their arguments assign a variable."""
    try:
        statements = [node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.Expr)]
    except SyntaxError:  # the file has been edited
        return []
    calls = [node.value for node in statements if isinstance(node.value, ast.Call)]
    return [c for c in calls if not any(isinstance(part, ast.NamedExpr) for part in ast.walk(c))]


def is_seeding_from_system(frame: FrameType) -> bool:
    """Return whether the frame is `Random.seed(a=None)`, which takes the system's entropy."""
    if frame.f_globals.get("__name__") != "random" or frame.f_locals.get("a") is not None:
        return False
    # Find the first caller outside the `random` module.
    while frame.f_back and frame.f_globals.get("__name__") == "random":
        frame = frame.f_back
    return frame.f_globals.get("__name__") != "copy"  # `copy` overwrites the state at once


NO_SOURCE = CodedWarning(
    Code.MISSING_SOURCE, "the source of {} is not available, so uses of {} were not inspected"
)
