"""Read and replace the entries of a `functools.lru_cache`, so each program can have its own.

A cached function often makes a singleton, or returns a stale result, so its entries are part of a
program's state. The exception is a cache that only saves time (a *memo table*). Its entries would
distinguish states that behave alike.

`lru_cache` has no methods for this, so the code uses its C struct, of which `words` gives a
writable view. Nothing may read or write the struct unless `has_known_layout()` is true.
"""

from __future__ import annotations

import builtins
import ctypes
import re
from collections.abc import Iterator
from functools import lru_cache
from inspect import CO_VARARGS, CO_VARKEYWORDS
from types import FunctionType
from typing import Any

from roamcheck.model.classes.packets import is_immutable
from roamcheck.nodes.analysis.bytecode import global_names, imports, nested_code
from roamcheck.nodes.analysis.origins import Origin, origin_of, top_level
from roamcheck.nodes.guards.reachability import CachedFunction
from roamcheck.nodes.guards.shared_state import cached_results, is_value
from roamcheck.nodes.objects.interpreter import WORD
from roamcheck.nodes.support.inspection import is_a, stored_attribute

from .containers import words

Entries = tuple[tuple[Any, Any], ...]  # (key, result), the least recently used first
# Offsets in CPython's structs, in words after the object's header. NEXT, KEY and RESULT are fields
# of a link in the cache's circular list. The cache's own struct begins with the root link.
NEXT, KEY, RESULT, TYPED, TABLE, FUNCTION = 1, 3, 4, 6, 7, 9
PURE_MODULES = frozenset(
    {"base64", "binascii", "hashlib", "itertools", "json", "math", "operator", "re", "struct"}
    | {"_operator", "_struct", "string", "zlib"}
)
IMPURE_BUILTINS = frozenset({"__import__", "eval", "exec", "globals", "id", "open"})


def object_at(address: int) -> Any:
    """Turn a pointer from a C struct into its object. A wrong address crashes the interpreter."""
    return ctypes.cast(address, ctypes.py_object).value


def read_entries(cache: Any) -> Entries:
    """Return the (key, result) pairs, without calling the cache, which would reorder them.

    An unbounded cache keeps them in a dict, and a bounded cache in a circular list, in order of
    eviction.
    """
    info = cache.cache_info()
    if not info.currsize:  # most caches are empty, between steps and in most programs
        return ()
    fields = words(cache)
    if info.maxsize is None:
        return tuple(object_at(fields[TABLE]).items())
    entries = []
    while fields[NEXT] != id(cache):
        fields = words(object_at(fields[NEXT]))
        entries.append((object_at(fields[KEY]), object_at(fields[RESULT])))
    return tuple(entries)


def write_entries(cache: Any, entries: Entries) -> None:
    """Replace a cache's entries, without running the cached function.

    The wrapped function is briefly swapped for `supply`, which returns the results in turn. Then
    the cache is called with each key.
    """
    cache.cache_clear()
    if not entries:
        return
    results = (result for _, result in entries)

    def supply(*_: object) -> object:
        return next(results)

    fields = words(cache)
    saved = fields[TYPED], fields[FUNCTION]
    fields[TYPED], fields[FUNCTION] = 0, id(supply)  # an untyped key is the tuple of the arguments
    try:
        for key, _ in entries:
            cache(*key) if type(key) is tuple else cache(key)
    finally:
        fields[TYPED], fields[FUNCTION] = saved


@lru_cache
def has_known_layout() -> bool:
    """Return whether the offsets above fit this Python, by testing them on an empty cache."""
    sample = lru_cache(len)
    is_large = type(sample).__basicsize__ > object.__basicsize__ + FUNCTION * WORD
    return is_large and words(sample)[FUNCTION] == id(len) and words(sample)[NEXT] == id(sample)


def may_hold_state(cache: Any) -> bool:
    """Return whether each program needs its own entries of this cache.

    That is so if the cache wraps a class, a function of the user, or a library's function without
    parameters, such as `get_settings()`. A library's function with parameters counts as a memo
    table.
    """
    function = vars(cache).get("__wrapped__")
    if type(function) is not FunctionType:  # such as `cache(Settings)`
        return is_a(function, type)
    code = function.__code__
    has_parameters = code.co_argcount or code.co_flags & (CO_VARARGS | CO_VARKEYWORDS)
    origin = origin_of(function.__globals__)
    return origin is Origin.USER or (origin is Origin.LIBRARY and not has_parameters)


class LibraryCaches:
    """Watches the memo tables of libraries, which all programs share, for mutable results.

    A program that changed such a result would affect the other programs. `lenders` lists the
    packages that have cached a mutable result.
    """

    def __init__(self) -> None:
        self.misses: dict[Any, int] = {}  # by cache, as of the last look at its results
        self.lenders: set[str] = set()

    def add(self, cache: Any) -> None:
        self.misses[cache] = -1

    def assumptions(self) -> Iterator[str]:
        """Inspect new cache entries, and yield an assumption for each package in `lenders`."""
        for cache, seen in self.misses.items():
            package = top_level(cache.__module__)
            if package not in self.lenders and (misses := cache.cache_info().misses) != seen:
                self.misses[cache] = misses
                if not all(map(is_value, results_of(cache))):
                    self.lenders.add(package)
        for package in self.lenders:
            yield f"no program changes a result that {package} keeps in a functools.cache"


def results_of(cache: Any) -> list[object]:
    if has_known_layout():
        return [result for _, result in read_entries(cache)]
    return cached_results(cache)  # with the keys, if the cache is bounded


def is_pure(function: Any, seen: tuple[object, ...] = ()) -> bool:
    """Return whether a function evidently depends on nothing but its arguments.

    It must have no closure, mutable default or import. Each global that it names must be pure in
    turn, such as `math` or a compiled pattern. `seen` lists its callers, to stop at recursion. In
    doubt the answer is False, which only makes the search larger.
    """
    if type(function) is CachedFunction:
        function = vars(function).get("__wrapped__")
    if type(function) is not FunctionType or not origin_of(function.__globals__).is_checked:
        module = stored_attribute(function, "__module__") or stored_attribute(function, "__name__")
        return type(function) is re.Pattern or top_level(str(module)) in PURE_MODULES
    if function in seen:
        return True
    codes = [*nested_code(function.__code__)]
    names = {name for code in codes for name in global_names(code)}
    if function.__closure__ or not is_immutable(function.__defaults__):
        return False
    if names & IMPURE_BUILTINS or any(any(imports(code)) for code in codes):
        return False
    namespace = function.__globals__
    names -= vars(builtins).keys() - namespace.keys()
    return all(is_pure(namespace.get(name), (*seen, function)) for name in names)
