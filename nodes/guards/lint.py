"""Detect common mistakes in a user's node class: handlers that are never called, missing returns.

A handler is a method that the checker calls for an event, such as `receive`. Only its name and
signature make it one, so a misspelled handler would be ignored silently. The handlers of a frozen
node must return the new node.

A certain mistake is an error. If the method may have another use, it only gets a warning.
"""

from __future__ import annotations

import ast
import builtins
import gc
from collections.abc import Collection, Iterable, Iterator, Mapping
from functools import cached_property, lru_cache
from inspect import (
    CO_GENERATOR,
    getattr_static,
    isasyncgenfunction,
    isgeneratorfunction,
)
from types import CellType, CodeType, FunctionType, GeneratorType, MemberDescriptorType, ModuleType
from typing import Any, NamedTuple
lazy from difflib import get_close_matches

from roamcheck.nodes.analysis.bytecode import nested_code
from roamcheck.nodes.analysis.connection_parameter import Passing, connection_passing
from roamcheck.nodes.analysis.origins import Origin, origin_of
from roamcheck.nodes.analysis.syntax_trees import parse_functions
from roamcheck.nodes.class_node import Node, names_attributes
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.handlers import (
    ACTION_PARAMETERS,
    HANDLERS,
    METHODS,
    PARAMETERS,
    REQUIRED_HANDLERS,
    fits_handler,
    fits_method,
    handler_header,
    has_method,
    never_called,
    stored_handler,
)
from roamcheck.nodes.outcomes import CONNECTION_EVENTS
from roamcheck.nodes.runtime import runtime_of
from roamcheck.nodes.support.class_caches import class_cache
from roamcheck.nodes.values.identity import attributes
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .reachability import Scan

LOOKUPS = frozenset({"getattr", "attrgetter", "methodcaller"})  # they take a name as a string
ORDINARY_NAMES = ("stats", "state", "notes", "opener")  # resemble handlers, but are no typos


class LintProblem(NamedTuple):
    """A mistake in a node class. With a `code` it is a warning, and without one an error."""

    text: str
    code: Code | None = None
    subject: str | None = None


def accepted_warnings(findings: Iterable[LintProblem]) -> list[CodedWarning]:
    """Return the distinct warnings. Raises ModelError for the first error."""
    warnings: dict[CodedWarning, None] = {}
    for finding in findings:
        if finding.code is None:
            raise ModelError(finding.text)
        warnings[CodedWarning(finding.code, finding.text, finding.subject)] = None
    return [*warnings]


class Mentions:
    """The attribute names that occur in the code reachable from `roots`. Test a name with `in`.

    A method whose name never occurs is dead code. The lint uses this only to choose between an
    error and a warning.
    """

    def __init__(self, *roots: object, reads_large_libraries: bool = True) -> None:
        self.roots = roots
        self.lazy_beyond = None if reads_large_libraries else roots

    @cached_property
    def scan(self) -> Scan:
        scan = Scan(is_harmless=lambda path: False, lazy_beyond=self.lazy_beyond)
        scan.add("", self.roots)
        return scan

    @cached_property
    def method_code(self) -> list[tuple[CodeType, dict[str, Any]]]:
        """The code and globals of every method of the root classes, including inherited methods.

        `scan` misses the methods that a node inherits from standard or bundled classes.
        """
        bases = [base for root in self.roots if isinstance(root, type) for base in own_bases(root)]
        methods = [getattr(m, "fget", m) for base in bases for m in vars(base).values()]
        functions = [method for method in methods if isinstance(method, FunctionType)]
        return [(code, f.__globals__) for f in functions for code in nested_code(f.__code__)]

    @cached_property
    def code(self) -> list[tuple[CodeType, dict[str, Any]]]:
        return [*self.scan.code.values(), *self.method_code]

    def __contains__(self, name: str) -> bool:
        # Try the methods first: they usually suffice, and scanning a large library takes a second.
        if any(name in code.co_names for code, _ in self.method_code):
            return True
        if any(name in code.co_names for code, _ in self.code):
            return True
        # `getattr(self, "on_" + kind)` may name any method that begins with "on_".
        own = [code for code, namespace in self.code if origin_of(namespace) is Origin.USER]
        has_lookup = any(not LOOKUPS.isdisjoint(code.co_names) for code in own)
        texts = (text for code in own for text in code.co_consts if isinstance(text, str))
        return has_lookup and any(len(text) > 1 and name.startswith(text) for text in texts)

    def is_registered(self, name: str, method: object) -> bool:
        """Return whether a table holds a method or its name, or a decorator has marked it."""
        layers = [method]
        for layer in layers:  # the list grows during the loop
            fields = vars(layer) if type(layer) is FunctionType else {}
            if any(not field.startswith("__") for field in fields):
                return True
            if "__wrapped__" in fields and fields["__wrapped__"] not in layers:
                layers.append(fields["__wrapped__"])
        # Skip classes, closures and modules, which hold a method just because it is defined.
        values = self.scan.visited.values()
        data = [v for v in values if not (callable(v) or type(v) in (CellType, ModuleType))]
        held = gc.get_referents(*data)
        held += gc.get_referents(*(part for part in held if type(part) is dict))  # attributes
        has_name = any(type(part) is str and part == name for part in held)
        return has_name or not {*map(id, layers)}.isdisjoint(map(id, held))


def own_bases(kind: type) -> list[type]:
    """Return a node's class and its bases, except `object` and `Node`, with the bases first."""
    return [base for base in reversed(kind.__mro__) if base not in (object, Node)]


# ---- names ---------------------------------------------------------------------------------------


def misspelled_handlers(kind: type) -> Iterator[str]:
    """Yield an error for each unused method whose name resembles a handler's."""
    return (each.text for each in similar_names(kind, Mentions(kind)) if each.code is None)


def similar_names(kind: type, mentions: Mentions) -> Iterator[LintProblem]:
    """Report each method, also inherited, that may be a handler under the wrong name."""
    if runtime_of(kind).entry_points:  # a program's author writes no handlers
        return
    owners = {name: base for base in own_bases(kind) for name in vars(base)}
    for name, owner in owners.items():
        is_reserved = name in METHODS or (issubclass(kind, Node) and name in vars(Node))
        if is_reserved or name.startswith("__") or not callable(vars(owner)[name]):
            continue
        # Two kinds of resemblance: a typo (`recieve`), and a prefix (`on_receive`).
        similar = [] if name in ORDINARY_NAMES else get_close_matches(name, METHODS, 1, 0.8)
        stem = name.lower().removeprefix("on").removeprefix("handle").strip("_")
        spelled = [event for event in METHODS if event.replace("_", "") == stem.replace("_", "")]
        missing = [event for event in (*similar, *spelled) if event not in owners]
        # The method may be a misspelled override of an inherited handler. But if the class itself
        # defines the handler, a similar name (`received` beside `receive`) is deliberate.
        inherited = [event for event in similar if owner is kind and event not in vars(kind)]
        if not missing and not inherited:
            continue
        event = (missing or inherited)[0]
        method = f"{kind.__name__}.{name}"
        fits = fits_method(kind, name, event)
        is_query = only_answers(vars(owner)[name], is_frozen=not issubclass(kind, Node))
        if is_query and not (event == "timers" and has_method(kind, "timeout")):
            continue
        if not missing and not fits and fits_method(kind, name, "start"):  # it takes only `self`
            continue
        if name not in mentions and not mentions.is_registered(name, vars(owner)[name]):
            # A name in another style, such as `onLinkDown`, gets a warning instead of an error. It
            # may be meant for another framework.
            code = None if event in (*similar, stem) else Code.UNUSED_HANDLER
            yield LintProblem(
                f"{method} is never called; did you mean {event}?", code, subject=method
            )
            continue
        # Skip the warning if the missing handler is required, since its event will raise an error
        # anyway. Also skip it if the base class with the real handler may call this method.
        is_harmless = event in REQUIRED_HANDLERS if missing else name in Mentions(owners[event])
        if fits and not is_harmless:
            yield LintProblem(
                f"{method} is not used as a handler; did you mean {event}? If not, rename {name}",
                Code.UNUSED_HANDLER,
                subject=method,
            )


def unpaired_handlers(kind: type, pairs: Iterable[tuple[str, str]]) -> Iterator[LintProblem]:
    """Warn of each handler that is defined without its partner. `pairs` has (handler, partner)."""
    for name, partner in pairs:
        if fits_method(kind, name, name) and not fits_method(kind, partner, partner):
            yield LintProblem(
                f"{kind.__name__}.{name} is not used as a handler: write"
                f" {handler_header(partner)}, or rename {name}",
                Code.UNUSED_HANDLER,
                subject=f"{kind.__name__}.{name}",
            )


def wrong_signatures(kind: type, events: Iterable[str]) -> Iterator[LintProblem]:
    for event in events:
        if not fits_method(kind, event, event):
            header = handler_header(event)
            yield LintProblem(f"{kind.__name__}.{event}: wrong signature; expected {header}")
        elif event in CONNECTION_EVENTS:
            positional = len(HANDLERS[event].split()) + 1
            if connection_passing(getattr(kind, event), positional, event) is Passing.BLOCKED:
                yield LintProblem(
                    f"the decorator of {kind.__name__}.{event} hides `connection`, which keeps its"
                    " default; give the wrapper that parameter, and pass it on",
                    Code.HIDDEN_PARAMETER,
                    subject=f"{kind.__name__}.{event}",
                )


@class_cache
def has_actions(kind: type) -> bool:
    """Return whether a frozen node's `actions` and `act` are handlers."""
    return all(fits_method(kind, name, name) for name in ACTION_PARAMETERS)


# ---- attributes ----------------------------------------------------------------------------------


def ignored_settings(node: Any, stored: Collection[str]) -> Iterator[str]:
    """Yield "ignore" and "stubs", each if the node seems to use it as the `Node` setting."""
    if names_attributes(value_of(node, "ignore"), stored):
        yield "ignore"
    if is_stub_table(value_of(node, "stubs")):
        yield "stubs"


def is_stub_table(value: object) -> bool:
    items = value.items() if isinstance(value, Mapping) else ()
    return any("." in str(path) and callable(stub) for path, stub in items)


def hidden_handlers(node: Any, mentions: Mentions) -> Iterator[LintProblem]:
    """Report each field, property or other attribute that looks like a handler but is no method.

    The checker never calls such an attribute. Mere data may have a handler's name, such as a
    counter `sent`. So may an attribute that the user's code uses itself.
    """
    kind = type(node)
    is_frozen = not isinstance(node, Node)
    stored = {*attributes(node), *getattr(kind, "_fields", ())}
    may_delegate = hasattr(kind, "__getattr__")
    for name in PARAMETERS:
        member = getattr_static(kind, name, None)
        subject: str | None = f"{kind.__name__}.{name}"
        is_error = True
        if has_method(kind, name):
            # A field hides the method. The checker skips such data on a `Node`, but on a frozen
            # node it would call the field.
            description = "a field"
            is_handler = is_frozen and name in stored and not callable(getattr(node, name))
        elif name == "restart" and not is_frozen:
            continue
        elif name in stored:
            description = "a field"
            is_handler = callable(getattr(node, name))
            is_error = is_frozen
        elif member is None or isinstance(member, MemberDescriptorType):
            # `__getattr__` may well pass every name on to another object.
            description = "supplied by __getattr__"
            is_handler = may_delegate and is_callable_as(value_of(node, name), name)
            may_delegate &= not is_handler  # one example is enough
            subject = None
            is_error = False
        elif getter := getattr(member, "fget", None) or getattr(member, "func", None):
            description = "a property"
            is_written_so = is_written_as_handler(getter)
            is_handler = is_written_so or looks_like_handler(node, name)
            is_error = name not in mentions or (is_frozen and not is_written_so)
        else:
            description = "a class attribute"
            is_handler = is_callable_as(value_of(node, name), name)  # from a descriptor
            is_error = name not in mentions
        # If a frozen node has `timeout`, any attribute named `timers` is meant as a handler.
        if is_frozen and name == "timers" and has_method(kind, "timeout"):
            is_handler |= not has_method(kind, name) and (name in stored or member is not None)
            is_error |= name in stored or member is not None
        if is_handler:
            text = never_called(kind, name, description)
            # A handler in a field is also reported at run time. Use the same code for both reports.
            code = stored_handler(kind, name).code if name in stored else Code.RESERVED_NAME
            yield LintProblem(text, None if is_error else code, subject)


def value_of(node: Any, name: str) -> Any:
    try:
        return getattr(node, name)
    except Exception:  # a property may be undefined in this state
        return None


def is_callable_as(value: object, event: str) -> bool:
    return callable(value) and fits_handler(value, event, is_bound=True)


def looks_like_handler(node: Any, name: str) -> bool:
    """Return whether a property evaluates to a handler, or behaves like one."""
    before = attributes(node)
    value = value_of(node, name)
    if isinstance(node, Node):
        has_changed = any(before.get(key) is not new for key, new in attributes(node).items())
        return is_callable_as(value, name) or (value is None and has_changed)
    # A handler may return (node, sends).
    first = value[0] if type(value) is tuple and len(value) == 2 else value
    is_timers = name == "timers" and isinstance(value, dict)
    return is_timers or callable(value) or type(first) in (type(node), GeneratorType)


# ---- source code ---------------------------------------------------------------------------------


def syntax_tree(function: object) -> ast.FunctionDef | None:
    """Return the definition of a method, or None if it has no source."""
    function = getattr(function, "__func__", function)
    while hasattr(function, "__wrapped__"):
        function = function.__wrapped__
    return parse_definition(function) if isinstance(function, FunctionType) else None


def parse_definition(function: FunctionType) -> ast.FunctionDef | None:
    parsed, _ = parse_functions([(function.__code__, function.__globals__)])
    return next((each.tree for each in parsed if isinstance(each.tree, ast.FunctionDef)), None)


def returned_values(tree: ast.AST) -> list[ast.expr]:
    returns = (part for part in ast.walk(tree) if isinstance(part, ast.Return))
    return [each.value for each in returns if each.value and ast.unparse(each.value) != "None"]


def is_written_as_handler(getter: Any) -> bool:
    """Return whether a property's function takes arguments, or has effects and no result."""
    if hasattr(getter, "__code__") and getter.__code__.co_argcount > 1:
        return True
    tree = syntax_tree(getter)
    if tree is None or returned_values(tree) or isgeneratorfunction(getter):
        return False
    return any(isinstance(part, ast.Assign | ast.AugAssign) or is_call(part) for part in tree.body)


def is_call(statement: ast.AST) -> bool:
    return isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Call)


def only_answers(method: object, is_frozen: bool) -> bool:
    """Return whether a method has no effects and only returns data, so that it is no handler."""

    def is_data(value: ast.expr) -> bool:
        match value:
            case ast.BoolOp(values=options):
                return all(map(is_data, options))
            case ast.IfExp(body=first, orelse=second):
                return is_data(first) and is_data(second)
            case ast.Call(func=ast.Name(id=name)):
                return hasattr(builtins, name) or (name[0].isupper() and not is_frozen)
            case ast.Tuple():  # a frozen node's handler may return (node, sends)
                return not is_frozen
            case (
                ast.Dict()
                | ast.List()
                | ast.Set()
                | ast.DictComp()
                | ast.ListComp()
                | ast.SetComp()
            ):
                return True
        operations = ast.Compare, ast.UnaryOp, ast.BinOp, ast.JoinedStr, ast.TemplateStr
        return isinstance(value, (*operations, ast.Constant, ast.Attribute, ast.Subscript))

    def has_effect(part: ast.AST) -> bool:
        is_target = isinstance(getattr(part, "ctx", None), ast.Store | ast.Del)
        is_change = is_target and isinstance(part, ast.Attribute | ast.Subscript)
        return is_change or is_call(part) or isinstance(part, ast.Yield | ast.YieldFrom)

    tree = syntax_tree(method)
    if tree is None or any(map(has_effect, ast.walk(tree))):
        return False
    values = returned_values(tree)
    return bool(values) and all(map(is_data, values))


def missing_returns(kind: type) -> Iterator[str]:
    """Yield an error for each handler statement that builds a node and discards it."""
    return (each.text for each in discarded_results(kind) if each.code is None)


def discarded_results(kind: type) -> Iterator[LintProblem]:
    """Report each call in a handler that has no effect, because its result is discarded."""
    is_frozen = not issubclass(kind, Node)
    for name in HANDLERS:
        handler = getattr(kind, name, None)
        prefix = f"{kind.__name__}.{name}"
        if is_frozen and has_lossy_decorator(handler):
            text = f"the decorator of {prefix} discards its result; return it from the wrapper"
            yield LintProblem(text, Code.DISCARDED_RESULT, subject=prefix)
        for value, called in dropped_calls(syntax_tree(handler)):
            receiver, _, last = called.rpartition(".")
            advice = f"{prefix} discards its result; write `return {ast.unparse(value)}`"
            owner = {"self": kind, "super()": kind.__mro__[1]}.get(receiver)
            method = getattr(owner, last, None) if owner else None
            if is_frozen and last in ("replace", "_replace", kind.__name__):
                # Give a warning instead of an error for `act`, which may be an ordinary method. Do
                # the same for `_replace`, which need not be a NamedTuple's.
                is_error = name in METHODS and last != "_replace"
                yield LintProblem(
                    advice, None if is_error else Code.DISCARDED_RESULT, subject=prefix
                )
            elif isgeneratorfunction(method) or isasyncgenfunction(method):
                text = f"{prefix} calls {called}, a generator, whose body never runs"
                yield LintProblem(text, Code.DISCARDED_RESULT, subject=prefix)
            elif is_frozen and (tree := syntax_tree(method)) and returned_values(tree):
                yield LintProblem(advice, Code.DISCARDED_RESULT, subject=prefix)


def has_lossy_decorator(method: object) -> bool:
    """Return whether a method returns values, but the function that wraps it never does."""
    if not isinstance(method, FunctionType) or not hasattr(method, "__wrapped__"):
        return False
    outer = parse_definition(method)
    inner = syntax_tree(method)
    if outer is None or inner is None or method.__code__.co_flags & CO_GENERATOR:
        return False
    return bool(returned_values(inner)) and not returned_values(outer)


@lru_cache(1024)
def dropped_calls(tree: ast.FunctionDef | None) -> list[tuple[ast.expr, str]]:
    """Return the calls whose results a function discards, as (expression, text of the callee).

    The expression is the call itself, or a tuple or list that begins with the call.
    """
    parts = [] if tree is None else [*ast.walk(tree)]
    names = [part for part in parts if isinstance(part, ast.Name)]
    read = {part.id for part in names if isinstance(part.ctx, ast.Load)}
    calls = []
    for statement in parts:
        if isinstance(statement, ast.Assign):  # counts only if its targets are never read
            if any(getattr(to, "id", None) in (None, "_", *read) for to in statement.targets):
                continue
        elif not isinstance(statement, ast.Expr):
            continue
        # In a pair such as `replace(self, ...), sends`, the node comes first.
        first = next(iter(getattr(statement.value, "elts", [statement.value])), None)
        if isinstance(first, ast.Call):
            calls.append((statement.value, ast.unparse(first.func)))
    return calls
