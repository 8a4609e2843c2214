"""Find the process-wide settings that the user's code both changes and reads back.

The standard library keeps these settings. Each has a dotted name, such as "sys.argv" or
"socket.getdefaulttimeout".

The checker does not watch the standard library's globals, since many are caches. Suppose that one
execution calls `socket.setdefaulttimeout(3)`. The model's state does not show that call, and the
new value leaks into every execution that the search runs later. Merely setting a value is common
and harms no verdict. So only code that also reads the value gets a warning.
"""

from __future__ import annotations

import ast
import logging
import sys
from collections.abc import Callable, Iterable, Iterator

from roamcheck.nodes.analysis.origins import Origin, location, origin_of
from roamcheck.nodes.analysis.set_usage import MUTATORS, called_name, is_logging, is_of_log_package
from roamcheck.nodes.analysis.syntax_trees import Function
from roamcheck.nodes.support.inspection import is_a, is_module

LOGGERS = "logging"  # stands for the settings of all loggers
LOG_FIELDS = frozenset({"level", "disabled", "propagate", "filters", "handlers"})
LOG_QUERIES = frozenset({"isEnabledFor", "getEffectiveLevel", "hasHandlers"})
# Names whose use reads a logger's settings. `addFilter` counts because the level decides whether a
# filter is called.
LOG_READERS = LOG_FIELDS | LOG_QUERIES | {"manager", "addFilter"}
LOG_WRITERS = frozenset({"setLevel", "addHandler", "removeHandler", "addFilter", "removeFilter"})
# For each module, maps a function that changes a setting to the module's member that reads the
# setting. None means that the setting is read through the attributes of loggers.
SETTERS: dict[str, dict[str, str | None]] = {
    "csv": {"register_dialect": "list_dialects", "unregister_dialect": "list_dialects"},
    "gc": {"enable": "isenabled", "disable": "isenabled", "set_threshold": "get_threshold"},
    "locale": {"setlocale": "getlocale"},
    "logging": {"addLevelName": "getLevelName", "basicConfig": None, "disable": None},
    "logging.config": {"dictConfig": None, "fileConfig": None},
    "mimetypes": {"add_type": "guess_type"},
    "signal": {"signal": "getsignal"},
    "socket": {"setdefaulttimeout": "getdefaulttimeout"},
    "sys": {
        "setrecursionlimit": "getrecursionlimit",
        "setswitchinterval": "getswitchinterval",
        "set_int_max_str_digits": "get_int_max_str_digits",
    },
    "warnings": dict.fromkeys(("simplefilter", "filterwarnings", "resetwarnings"), "filters"),
}
# Settings that get no warning here. The output streams and the import system are meant to be shared
# by all nodes, and `os.environ` has a warning of its own.
EXEMPT = frozenset(
    {"sys.stdout", "sys.stderr", "sys.path", "sys.modules", "sys.meta_path", "os.environ"}
)


def reread_settings(
    functions: Iterable[Function], is_exempt: Callable[[str], bool]
) -> Iterator[str]:
    """Yield "SETTING at PLACE" for each change of a setting that the user's functions also read."""
    changed: list[tuple[str, str]] = []
    read: set[str] = set()
    functions = [*functions]
    defined = {function.code.co_name for function in functions}
    for function in functions:
        if origin_of(function.namespace) is Origin.USER:
            uses = SettingUses(function, defined)
            changed += [(name, location(function.code, line)) for name, line in uses.changed]
            read |= uses.read
    for name, place in changed:
        if name in read and name not in EXEMPT and not is_exempt(name):
            yield f"{name} at {place}"


class SettingUses:
    """The settings that one function changes, each with its line, and those that it reads."""

    def __init__(self, function: Function, defined: set[str]) -> None:
        self.defined = defined  # the names of the model's functions
        self.scope = function.scope()
        self.changed: list[tuple[str, int]] = []
        self.read: set[str] = set()
        known = [*accessors()]
        self.setters = {id(setter): name for setter, _, name in known}
        self.getters = {id(getter): name for _, getter, name in known if getter is not None}
        for statement in function.body:
            self.visit(statement)

    def visit(self, node: ast.AST) -> None:
        match node:
            case ast.Expr() if self.only_logs(node):
                return
            case ast.If(_, body, orelse) if all(map(self.only_logs, [*body, *orelse])):
                return
            case ast.If(_, body, []) if any(map(adds_handler, body)):
                # Skip the test, since `if not log.handlers:` only avoids adding a second handler.
                node = ast.Module(body, [])
            case ast.Subscript(target, _, ast.Store() | ast.Del()) if self.change(target):
                return
            case ast.Attribute(_, _, ast.Store() | ast.Del()) if self.change(node):
                return
            case ast.Expr(ast.Call(ast.Attribute(target, method), arguments)) if method in MUTATORS:
                if is_a(self.value(target), list | dict | set) and self.change(target):
                    for argument in arguments:
                        self.visit(argument)
                    return
            case ast.Call(ast.Name("getattr" | "hasattr"), [owner, ast.Constant(str(name)), *_]):
                self.visit(ast.Attribute(owner, name, ast.Load()))
            case ast.Call(ast.Attribute(_, method)) if method in LOG_WRITERS:
                self.changed.append((LOGGERS, node.lineno))
            case ast.Call(callee) if (address := id(self.value(callee))) in self.setters:
                self.changed.append((self.setters[address], node.lineno))
            case ast.Attribute() if (setting := self.setting(node)) is not None:
                self.read.add(setting)
            case ast.Name() if (address := id(self.value(node))) in self.getters:
                self.read.add(self.getters[address])
        for child in ast.iter_child_nodes(node):
            self.visit(child)

    def only_logs(self, statement: ast.stmt) -> bool:
        match statement:
            case ast.Expr(ast.Call(ast.Attribute(owner, name))) if name in self.defined:
                return is_logging(statement) and is_of_log_package(self.value(owner))
        return is_logging(statement)

    def change(self, target: ast.expr) -> bool:
        """If `target` names a setting, record a change of that setting and return True."""
        if (name := self.setting(target)) is not None:
            self.changed.append((name, target.lineno))
        return name is not None

    def setting(self, node: ast.expr) -> str | None:
        """Return the name of the setting that an expression refers to, or None.

        A setting is an attribute of a logger, or of an unwatched module such as `sys`.
        """
        if not isinstance(node, ast.Attribute):
            return None
        if node.attr in LOG_QUERIES:
            return LOGGERS
        owner = self.value(node.value)
        if is_a(owner, logging.Logger):
            return LOGGERS if node.attr in LOG_FIELDS else f"logging.Logger.{node.attr}"
        if is_module(owner) and not origin_of(vars(owner)).is_checked:
            return f"{owner.__name__}.{node.attr}"
        return None

    def value(self, node: ast.expr) -> object:
        """Return a constant expression's value, or None. `getLogger` gives the root logger."""
        match node:
            case ast.Name(name):
                return self.scope.get(name)
            case ast.Attribute(owner, name) if is_module(module := self.value(owner)):
                return vars(module).get(name)
            case ast.Call(callee) if self.value(callee) is logging.getLogger:
                return logging.root
        return None


def adds_handler(statement: ast.stmt) -> bool:
    if not isinstance(statement, ast.Expr):
        return False
    return called_name(statement.value) in ("addHandler", "basicConfig")


def accessors() -> Iterator[tuple[object, object, str]]:
    """Yield the setter, the getter and the name of each setting whose module is loaded."""
    for module, getters in SETTERS.items():
        members = getattr(sys.modules.get(module), "__dict__", {})
        for setter, getter in getters.items():
            if setter in members:
                name = LOGGERS if getter is None else f"{module}.{getter}"
                yield members[setter], members.get(getter), name
