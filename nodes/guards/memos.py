"""Recognize a memo: a global dict that only remembers the results of one computation.

Changing a global usually makes a verdict doubtful, since no state records the change. But a memo
gives the same result whether or not it has an entry, provided that:

* only one place uses the dict, in one of the usual forms, such as `if k not in d: d[k] = f(k)`;
* the code that computes an entry reads no local data but the key;
* all keys and values are immutable.

That code may call functions and read globals, since the guards watch those as they do any others.
"""

from __future__ import annotations

import ast
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import fields, is_dataclass
from enum import Enum
from functools import lru_cache
from itertools import pairwise
from typing import Any, NamedTuple

from roamcheck.nodes.analysis.syntax_trees import parse
from roamcheck.nodes.support.inspection import source_text

from .reachability import CachedFunction, Scan
from .shared_state import cached_results

SCALARS = (type(None), bool, int, float, str, bytes)
ESCAPES = (ast.Global, ast.Nonlocal, ast.Yield, ast.YieldFrom, ast.Await)


class Site(NamedTuple):
    """One place that uses a dict like a memo."""

    key: ast.expr
    computation: Sequence[ast.AST]  # the code that runs only if the key is missing
    accesses: Sequence[ast.AST]  # the syntax in which the dict may be named
    result: str | None = None  # a variable that has the entry afterwards, on a hit or a miss


def is_memo(path: str, scan: Scan) -> bool:
    """Return whether the global at `path`, such as "model.TABLE", is a memo.

    The global is a dict, or a function under `functools.cache` that returns the dict.
    """
    module, _, name = path.partition("[")[0].rpartition(".")
    spaces = {id(space): space for _, space in scan.code.values()}.values()
    home = next((space for space in spaces if space.get("__name__") == module), {})
    value = home.get(name)
    is_call = type(value) is CachedFunction
    tables: list[Any] = cached_results(value) if is_call else [value]
    if not tables or not all(type(each) is dict for each in tables):
        return False
    # Only the dict's own module is read below, so nothing else may lead to the dict.
    aliases = sum(each is value for space in spaces for each in space.values())
    is_imported = any(name in code.co_names and s is not home for code, s in scan.code.values())
    if aliases > 1 or is_imported:
        return False
    source = source_text(home.get("__file__", ""), home)
    is_plain_data = all(is_plain(entry) for table in tables for entry in table.items())
    return is_plain_data and has_one_memo_site(source, name, is_call)


def is_plain(value: Any) -> bool:
    """Return whether a value is immutable, and equal only to values with the same contents."""
    if type(value) in SCALARS or isinstance(value, Enum):
        return True
    if isinstance(value, tuple | frozenset):
        return all(map(is_plain, value))
    if type(value) is frozendict:
        return all(map(is_plain, value.items()))
    if not is_dataclass(value) or isinstance(value, type):
        return False
    options = vars(type(value)).get("__dataclass_params__")
    if options is None or not (options.frozen and options.eq):
        return False
    return all(each.compare and is_plain(getattr(value, each.name)) for each in fields(value))


@lru_cache(32)
def has_one_memo_site(source: str, name: str, is_call: bool) -> bool:
    """Return whether all that a module does with its global `name` is to keep one memo in it."""
    tree = parse(source)
    mentions: set[ast.AST] = {
        node for node in ast.walk(tree) if isinstance(node, ast.Name) and node.id == name
    }
    for statement in tree.body:  # the definition
        match statement:
            case ast.Assign([target], value) | ast.AnnAssign(target, _, value) if value:
                if isinstance(value, ast.Dict) or ast.unparse(value) == "dict()":
                    mentions.discard(target)
    table = f"{name}()" if is_call else name
    for function in (node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef)):
        if mentions.issubset(ast.walk(function)):
            for site in sites(function, table):
                named = {node for access in site.accesses for node in ast.walk(access)}
                if mentions <= named and reads_only_key(site, function):
                    return not is_closure(function, tree)
    return False


def is_closure(function: ast.FunctionDef, tree: ast.Module) -> bool:
    """Return whether `function` reads a variable of an enclosing function, which no key covers."""
    outer = [
        node
        for node in ast.walk(tree)
        if isinstance(node, ast.FunctionDef) and node is not function and function in ast.walk(node)
    ]
    enclosing = {name for each in outer for name in bindings(each) - bindings(function)}
    return any(isinstance(n, ast.Name) and n.id in enclosing for n in ast.walk(function))


def sites(function: ast.FunctionDef, table: str) -> Iterator[Site]:
    """Yield each place in `function` that uses the expression `table` in a memo's usual way."""

    def entries(trees: Sequence[ast.AST], key: ast.expr) -> list[ast.Subscript]:
        text = ast.unparse(ast.Subscript(ast.parse(table, mode="eval").body, key, ast.Load()))
        nodes = (node for tree in trees for node in ast.walk(tree))
        return [n for n in nodes if isinstance(n, ast.Subscript) and ast.unparse(n) == text]

    def is_table(node: ast.expr) -> bool:
        return ast.unparse(node) == table

    def returning(lookup: ast.AST, key: ast.expr, rest: Sequence[ast.stmt]) -> Site:
        """Return the site of a function that returns a hit at once, and goes on in `rest`."""
        accesses = [lookup]
        for block in blocks(ast.Module([*rest], [])):
            for store, after in pairwise(block):
                if isinstance(store, ast.Assign) and isinstance(after, ast.Return) and after.value:
                    # A miss must return what it stores, as a later hit will.
                    same = [*store.targets]
                    if isinstance(store.value, ast.Name):
                        same.append(store.value)
                    if ast.unparse(after.value) in map(ast.unparse, same):
                        accesses += entries([*store.targets, after.value], key)
        return Site(key, rest, accesses)

    for node in ast.walk(function):
        match node:
            case ast.Call(ast.Attribute(owner, "setdefault"), [key, value]) if is_table(owner):
                yield Site(key, [value], [owner])
    for block in blocks(function):
        for index, statement in enumerate(block):
            rest = block[index + 1 :]
            match statement, rest:
                case ast.If(ast.Compare(key, [ast.NotIn()], [owner]), body, []), _:
                    last = body[-1]
                    if is_table(owner) and isinstance(last, ast.Assign):
                        reads = [e for e in entries(rest, key) if isinstance(e.ctx, ast.Load)]
                        if stores := entries(last.targets, key):
                            yield Site(key, body, [owner, *stores, *reads])
                case ast.If(ast.Compare(key, [ast.In()], [owner]), [ast.Return(hit)], []), _:
                    if (
                        block is function.body
                        and is_table(owner)
                        and hit in entries([statement], key)
                    ):
                        yield returning(statement, key, rest)
                case ast.Try(
                    [ast.Return(ast.Subscript(owner, key))],
                    [ast.ExceptHandler(ast.Name("KeyError"), None, body)],
                    [],
                    [],
                ), _ if block is function.body and is_table(owner):
                    yield returning(owner, key, [*body, *rest])
                case ast.Assign([ast.Name(name)], ast.Call(ast.Attribute(owner, "get"), [key])), [
                    ast.If(test, [*_, ast.Assign(targets, value)] as body, []),
                    *_,
                ] if is_table(owner) and ast.unparse(test) == f"{name} is None":
                    if name in map(ast.unparse, [*targets, value]):
                        yield Site(key, body, [owner, *entries(targets, key)], name)


def blocks(tree: ast.AST) -> Iterator[list[ast.stmt]]:
    for node in ast.walk(tree):
        for name in ("body", "orelse"):
            if isinstance(block := getattr(node, name, None), list):
                yield block


def bindings(*trees: ast.AST) -> Counter[str]:
    """Count the places that bind each name."""
    names = Counter[str]()
    for node in (node for tree in trees for node in ast.walk(tree)):
        match node:
            case ast.Name(name, ast.Store() | ast.Del()) | ast.arg(name):
                names[name] += 1
            case ast.MatchAs(_, str(name)) | ast.MatchStar(str(name)):
                names[name] += 1
            case ast.ExceptHandler(_, str(name)) | ast.MatchMapping(rest=str(name)):
                names[name] += 1
            case ast.FunctionDef(name) if node not in trees:
                names[name] += 1
    return names


def reads_only_key(site: Site, function: ast.FunctionDef) -> bool:
    """Return whether a site's computation reads no local data but the key, and changes none."""
    bound = bindings(function)
    own = bindings(*site.computation)
    inside = {node for tree in site.computation for node in ast.walk(tree)}
    outside = [node for node in ast.walk(function) if node not in inside]
    # A variable that is set only on a miss would tell later code whether there was an entry.
    temporary = own.keys() - {site.result}
    if any(own[name] != bound[name] for name in temporary):
        return False
    if any(isinstance(node, ast.Name) and node.id in temporary for node in outside):
        return False
    if any(isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store) for node in outside):
        return False  # a part of the key, such as `self.size`, may have changed since
    parts = {ast.unparse(each) for each in key_parts(site.key, function, bound)}
    if not parts or any(bound[n.id] > 1 for n in ast.walk(site.key) if isinstance(n, ast.Name)):
        return False

    def is_covered(node: ast.AST) -> bool:
        if node in site.accesses or (isinstance(node, ast.expr) and ast.unparse(node) in parts):
            return True
        if isinstance(node, ast.Name):
            return node.id in own or node.id not in bound
        is_written = isinstance(getattr(node, "ctx", None), ast.Store | ast.Del)
        if isinstance(node, ESCAPES) or (is_written and not isinstance(node, ast.Tuple | ast.List)):
            return False
        return all(map(is_covered, ast.iter_child_nodes(node)))

    return all(map(is_covered, site.computation))


def key_parts(key: ast.expr, function: ast.FunctionDef, bound: Counter[str]) -> Iterator[ast.expr]:
    """Yield the variables and attributes, such as `n` or `node.size`, that a key determines."""
    match key:
        case ast.Tuple(items):
            for item in items:
                yield from key_parts(item, function, bound)
        case ast.Attribute(owner) if any(key_parts(owner, function, bound)):
            yield key
        case ast.Name(name) if bound[name] <= 1:
            yield key
            for node in ast.walk(function):
                match node:
                    case ast.Assign([ast.Name(target)], value) if target == name:
                        yield from key_parts(value, function, bound)
