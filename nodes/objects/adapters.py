"""Read and rebuild the state that C types keep outside their attributes, such as a list's items.

The checker needs this to freeze and thaw objects. Each C type has an `Adapter`. This file has those
of containers, scalars and functions, and `library_adapters.py` has the rest.

Only methods of the C base class are called, since a Python subclass's own `__reduce__`, `__iter__`
or `__init__` may leave state out or have side effects.
"""

from __future__ import annotations

import types
from collections import OrderedDict, defaultdict, deque
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from itertools import chain
from typing import Any

from roamcheck.nodes.support.records import record

from .forms import MAPPING, NATIVE, OBJECT, SEQUENCE, SET, UnsupportedState
from .hash_tables import CHANGED_KEY, has_current_hashes

FRAMES: dict[type, str] = {
    types.GeneratorType: "gi_frame",
    types.CoroutineType: "cr_frame",
    types.AsyncGeneratorType: "ag_frame",
}


@record(frozen=True, slots=True)
class Adapter:
    """The functions that read the content of one C type's instances, and rebuild an instance.

    An object is either created by `build(kind, *content)`, or created empty and passed to
    `fill(value, content)`, which may be repeated. If `style` is OPAQUE, the object cannot be
    rebuilt.
    """

    style: str
    read: Callable[[Any], Iterable[Any]] | None = None
    build: Callable[..., Any] | None = None
    fill: Callable[[Any, Sequence[Any]], object] | None = None
    needs_trial: bool = False  # only a round trip shows whether `build` is faithful
    is_reduced: bool = False  # the content is that of `read_reduced`


def require_current_hashes(base: Any, table: Any) -> None:
    """Refuse a dict or set that cannot find one of its keys, since a copy would hide that bug."""
    if not has_current_hashes(base, table):
        raise UnsupportedState(CHANGED_KEY)


def read_set(base: Any, value: Any) -> Iterable[Any]:
    """Return a set's members. `base` is set or frozenset; its iterator bypasses any subclass's."""
    require_current_hashes(base, value)
    return [*base.__iter__(value)]


def mapping_adapter(base: Any) -> Adapter:
    """Adapt dict, defaultdict or OrderedDict. The content is (factory, key, value, ...)."""

    def read(value: Any) -> Iterable[Any]:
        require_current_hashes(base, value)
        factory = value.default_factory if base is defaultdict else None
        return (factory, *chain.from_iterable(base.items(value)))

    def fill(value: Any, content: Sequence[Any]) -> None:
        base.clear(value)
        items = zip(content[1::2], content[2::2], strict=True)
        # An OrderedDict keeps its order in a list of its own, which `dict.update` would bypass.
        if base is OrderedDict:
            for key, item in items:
                base.__setitem__(value, key, item)
        else:
            dict.update(value, items)
        if base is defaultdict:
            vars(base)["default_factory"].__set__(value, content[0])

    return Adapter(MAPPING, read, fill=fill)


def construct(base: Any, kind: type, *arguments: Any) -> Any:
    """Create an instance of `kind` with the constructor of its base class."""
    value = base.__new__(kind, *arguments)
    if base.__init__ is not object.__init__:
        base.__init__(value, *arguments)
    return value


def constructor_adapter(base: type, read: Callable[[Any], Iterable[Any]]) -> Adapter:
    """Adapt a type whose constructor takes exactly what `read` returns."""
    return Adapter(NATIVE, read, partial(construct, base))


def read_function(function: types.FunctionType) -> Iterable[Any]:
    """Return a function's names, defaults and closure cells. The caller prepends its code."""
    names = function.__name__, function.__qualname__
    return *names, function.__defaults__, function.__kwdefaults__, function.__closure__


def build_function(_: type, source: Any, name: str, qualname: str, *variables: Any) -> Any:
    """Rebuild a closure from its `FunctionCode` and the result of `read_function`."""
    defaults, keywords, closure = variables
    function = types.FunctionType(source.code, source.namespace, name, defaults, closure)
    function.__qualname__ = qualname
    function.__kwdefaults__ = keywords
    return function


PLAIN = Adapter(OBJECT)
SCALARS: tuple[Any, ...] = (int, float, complex, str, bytes)
ADAPTERS: dict[type, Adapter] = {
    list: Adapter(
        SEQUENCE,
        lambda value: (None, *list.__iter__(value)),
        fill=lambda value, content: list.__init__(value, content[1:]),
    ),
    deque: Adapter(
        SEQUENCE,
        lambda value: (value.maxlen, *deque.__iter__(value)),
        fill=lambda value, content: deque.__init__(value, content[1:], content[0]),
    ),
    tuple: Adapter(
        SEQUENCE,
        lambda value: (None, *tuple.__iter__(value)),
        lambda kind, _, *items: tuple.__new__(kind, items),
    ),
    set: Adapter(SET, partial(read_set, set), fill=set.__init__),
    frozenset: Adapter(
        SET, partial(read_set, frozenset), lambda kind, *items: frozenset.__new__(kind, items)
    ),
    **{base: mapping_adapter(base) for base in (dict, defaultdict, OrderedDict)},
    **{base: constructor_adapter(base, base.__getnewargs__) for base in SCALARS},
    types.FunctionType: Adapter(NATIVE, read_function, build_function),
}


def is_sealed_iterator(kind: type) -> bool:
    """Return whether a class is one of the iterators of `itertools`, which cannot be pickled."""
    return kind.__module__ == "itertools"
