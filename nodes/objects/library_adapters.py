"""Read and rebuild the state of the less common C types, such as streams, locks and iterators.

The checker needs this to store objects as immutable values and to restore them. An `Adapter` (see
`adapters.py`) has a type's `read` function, which returns an object's contents, and the function
that rebuilds the object from it. This file is imported only when needed.
"""

from __future__ import annotations

import _json
import _multibytecodec
import _random
import copyreg
import gc
import io
import itertools
import re
import threading
import types
from array import array
from collections import OrderedDict
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from operator import attrgetter
from struct import Struct, calcsize
from typing import Any

lazy import numpy as np

from roamcheck.nodes.support.inspection import DICTS
from roamcheck.nodes.values.adapters import read_only_array

from .adapters import FRAMES, Adapter, construct, constructor_adapter
from .forms import NATIVE, OPAQUE, UnsupportedState
from .interpreter import (
    count_arguments,
    loop_indices,
    read_group,
    read_pointing_iterator,
    read_sealed_iterator,
    read_selections,
    read_tee,
    read_zip_longest,
    repeat_arguments,
)

JSON_OPTIONS = (
    "strict",
    "object_hook",
    "object_pairs_hook",
    "parse_float",
    "parse_int",
    "parse_constant",
    "array_hook",
)
# Iterators whose whole state is their own fields and the objects that they hold.
SELF_CONTAINED_ITERATORS = (
    *(itertools.chain, itertools.compress, itertools.cycle, itertools.dropwhile),
    *(itertools.filterfalse, itertools.islice, itertools.starmap, itertools.takewhile),
)
POINTING_ITERATORS = (itertools.accumulate, itertools.groupby)
SELECTIONS = (
    *(itertools.product, itertools.permutations),
    *(itertools.combinations, itertools.combinations_with_replacement),
)
# How to read the iterators of `itertools`, which cannot be pickled.
ITERATOR_READERS: dict[type, Callable[[Any], Iterable[object]]] = {
    **{base: partial(read_sealed_iterator, base) for base in SELF_CONTAINED_ITERATORS},
    **{base: partial(read_pointing_iterator, base) for base in POINTING_ITERATORS},
    **{base: partial(read_selections, base) for base in SELECTIONS},
    itertools.zip_longest: read_zip_longest,
    vars(itertools)["_grouper"]: read_group,
    vars(itertools)["_tee"]: read_tee,
    vars(itertools)["_tee_dataobject"]: gc.get_referents,
}
ITERATOR_ARGUMENTS: dict[type, Callable[[Any], tuple[object, ...]]] = {
    itertools.count: count_arguments,
    itertools.repeat: repeat_arguments,
}


def getstate_adapter(base: Any, *attributes: str) -> Adapter:
    """Adapt a type with `getstate` and `setstate`, whose constructor takes `attributes`."""

    def build(kind: type, state: Any, *arguments: Any) -> Any:
        value = base.__new__(kind, *arguments)
        base.setstate(value, state)
        return value

    return Adapter(
        NATIVE, lambda v: (base.getstate(v), *(getattr(v, name) for name in attributes)), build
    )


def stream_adapter(base: Any) -> Adapter:
    """Adapt BytesIO or StringIO. A closed stream has no content.

    The last item of a stream's pickled state is its `__dict__`, which is frozen separately.
    """

    def build(kind: type, *state: Any) -> Any:
        stream = construct(base, kind)
        if state:
            base.__setstate__(stream, (*state, None))
        else:
            base.close(stream)
        return stream

    return Adapter(NATIVE, lambda v: () if v.closed else base.__getstate__(v)[:-1], build)


def view_adapter(method: Callable[[Any], Any]) -> Adapter:
    """Adapt a view of a mapping, such as `d.keys()`. Only `gc` can reveal the mapping."""
    return Adapter(NATIVE, gc.get_referents, lambda _, mapping: method(mapping))


def read_lock(lock: object) -> tuple[()]:
    """Return () for a free lock. Raises UnsupportedState if a handler has left the lock held."""
    if repr(lock).startswith("<locked"):
        raise UnsupportedState("a lock that is still held when the handler ends")
    return ()


def fill_cell(cell: types.CellType, content: Sequence[Any]) -> None:
    """Set a closure variable. `content` holds its value, or is empty if it is unbound."""
    if content:
        cell.cell_contents = content[0]


def build_partial(kind: Any, *state: Any) -> Any:
    """Rebuild a `partial` from `state`: its function, arguments and keywords."""
    value = partial.__new__(kind, len)  # any callable will do; the state replaces it
    # The final None stands for the `__dict__`, which is restored separately.
    vars(partial)["__setstate__"](value, (*state, None))
    return value


def build_scanner(kind: Any, *options: Any) -> Any:
    """Rebuild the C part of a `json.JSONDecoder`."""
    return kind(types.SimpleNamespace(**dict(zip(JSON_OPTIONS, options, strict=True))))


def read_builtin_method(method: Any) -> Iterable[Any]:
    """Return a bound built-in method as (receiver, name, defining class or None).

    The class is needed because a subclass may override the method.
    """
    receiver = method.__self__
    name = method.__name__
    for owner in type(receiver).__mro__:
        member = vars(owner).get(name)
        is_native = isinstance(member, types.MethodDescriptorType | types.WrapperDescriptorType)
        if is_native and vars(owner)[name].__get__(receiver) == method:
            return receiver, name, owner
    return receiver, name, None


def build_builtin_method(_: type, receiver: Any, name: str, owner: type | None) -> Any:
    """Return the method `name` of class `owner`, or else of `receiver`, bound to `receiver`."""
    return getattr(receiver, name) if owner is None else vars(owner)[name].__get__(receiver)


def buffer_offset(view: Any, whole: Any) -> int:
    """Return the position in bytes at which a view starts in the buffer of `whole`."""
    start, origin = (np.asarray(memoryview(v)).ctypes.data for v in (view, whole))
    return start - origin if view.nbytes else 0


def read_memoryview(view: memoryview) -> Iterable[Any]:
    """Return the underlying object and the view's place in it, or nothing if it is released."""
    try:
        whole = view.obj
    except ValueError:  # released
        return ()
    return whole, buffer_offset(view, whole), view.format, view.shape, view.strides, view.readonly


def build_memoryview(_: type, *content: Any) -> memoryview:
    """Rebuild a view from the result of `read_memoryview`.

    `content` is empty for a released view. `offset` and `strides` are in bytes, and `code` is the
    `struct` format of one item.
    """
    if not content:
        with memoryview(b"") as released:
            return released
    whole, offset, code, shape, strides, is_readonly = content
    view = memoryview(whole).cast("B")
    size = calcsize(code)
    if len(shape) == 1:  # `cast` needs whole items, so align and trim the bytes before slicing
        view = view[offset % size :]
        view = view[: len(view) - len(view) % size].cast(code)
        view = view[offset // size :: strides[0] // size][: shape[0]]
    else:
        view = view[offset : offset + shape[0] * strides[0]].cast(code, shape)
    return view.toreadonly() if is_readonly else view


def read_generator(generator: Any) -> Iterable[Any]:
    """Return a generator's state: its position, function, variables and evaluation stack.

    The position is the offset of its last instruction. A finished generator gives ().
    """
    frame = getattr(generator, FRAMES[type(generator)])
    if frame is None:
        return ()
    # Leave out the frame, its code and its dict of locals, which are not values that the generator
    # holds.
    code = frame.f_code
    variables = frame.f_locals
    parts = [
        part
        for part in gc.get_referents(generator)
        if part is not frame and part is not code and part is not variables
    ]
    # Drop trailing Nones. The last part is the exception being handled, which changes from absent
    # to None when any callee, even a watcher, catches an exception. The position determines
    # the stack's depth, so no information is lost.
    while parts[-1] is None:
        parts.pop()
    return frame.f_lasti, *loop_indices(generator), *parts


def read_table_iterator(iterator: Any) -> Iterable[Any]:
    """Return the dict or set of an iterator, and the remaining items.

    The items are None if the iterator can no longer be used.
    """
    tables = [p for p in gc.get_referents(iterator) if isinstance(p, (*DICTS, set, frozenset))]
    try:
        # `__reduce__` returns (iter, (remaining items,)), without advancing the iterator.
        return *tables, tuple(iterator.__reduce__()[1][0])
    except RuntimeError:  # the table has changed size
        return *tables, None


def read_reduced(base: Any, value: Any) -> Iterable[Any]:
    """Return the constructor, arguments, state, items and dict pairs that pickle would store.

    `base` is the class whose pickling hooks are used: normally the value's nearest base written in
    C. The hooks of a Python subclass are avoided, since they may leave state out. Raises TypeError
    if the value cannot be read in this way.
    """
    parts: Any
    if base in copyreg.dispatch_table:
        parts = copyreg.dispatch_table[base](value)
    elif type(value) in ITERATOR_ARGUMENTS:
        parts = base, ITERATOR_ARGUMENTS[base](value)
    # The inherited `__reduce_ex__` would call a subclass's `__reduce__` in place of this one.
    elif base.__reduce_ex__ is object.__reduce_ex__ and base.__reduce__ is not object.__reduce__:
        parts = base.__reduce__(value)
    elif base.__reduce_ex__ is not object.__reduce_ex__ or not overrides_pickling(value, base):
        parts = base.__reduce_ex__(value, 4)  # 4 is the pickle protocol
    else:
        raise TypeError("only the subclass can be pickled")
    # Reject pickling by a global's name (a string) or with a custom state setter (a sixth part).
    if isinstance(parts, str) or parts[5:]:
        raise TypeError("pickled by name or with a custom setter")
    constructor, arguments, state, items, pairs = (*parts, None, None, None)[:5]
    content = constructor, arguments, state, tuple(items or ()), tuple(pairs or ())
    if base.__name__ == "ndarray" and not value.flags.writeable:  # a copy would be writable
        content = read_only_array, (constructor, arguments, state), None, (), ()
    # Pickle forgets that a NumPy view shares memory, so add its owner and its place there.
    if base.__name__ == "ndarray" and not isinstance(value.base, bytes | None):
        return *content, value.base, buffer_offset(value, value.base), value.strides
    return content


def overrides_pickling(value: Any, base: type) -> bool:
    """Return whether the value's class replaces one of the pickling hooks of its C base."""
    hooks = ("__reduce__", "__getstate__", "__getnewargs__", "__getnewargs_ex__")
    return any(getattr(type(value), hook, None) is not getattr(base, hook, None) for hook in hooks)


def build_reduced(base: Any, kind: type, *content: Any) -> Any:
    """Rebuild a value from the result of `read_reduced`, as unpickling would.

    `kind` is the class of the value. `base` is the base class whose methods fill it, so that no
    override in `kind` runs.
    """
    constructor, arguments, state, items, pairs = content
    value = construct(base, kind, *arguments) if constructor is kind else constructor(*arguments)
    if state is not None and hasattr(base, "__setstate__"):
        base.__setstate__(value, state)
    for item in items:
        base.append(value, item)
    for key, item in pairs:
        base.__setitem__(value, key, item)
    return value


def pickle_adapter(base: type, needs_trial: bool) -> Adapter:
    """Adapt a type through the pickle protocol.

    With `needs_trial`, a value counts as rebuildable only if a trial copy has the same state.
    """
    read = partial(read_reduced, base)
    build = partial(build_reduced, base)
    return Adapter(NATIVE, read, build, needs_trial=needs_trial, is_reduced=True)


def table_adapters() -> Iterator[tuple[type, Adapter]]:
    """Yield the adapters of the views and iterators of dicts and sets."""
    iterator = Adapter(OPAQUE, read_table_iterator)
    yield type(iter(set[int]())), iterator
    for base in (dict, OrderedDict):
        for method in (getattr(base, name) for name in ("keys", "values", "items")):
            view = method(base())
            yield type(view), view_adapter(method)
            yield type(iter(view)), iterator
            yield type(reversed(view)), iterator


def read_hash(value: Any) -> tuple[str, bytes]:
    """Return a `hashlib` object's algorithm and current digest, which stands for all its input."""
    # SHAKE has no fixed digest size, so it needs a length.
    return value.name, value.digest() if value.digest_size else value.digest(32)


def read_seed_sequence(seeds: Any) -> tuple[Any, ...]:
    """Return the state of a NumPy `SeedSequence`. Raises UnsupportedState if it seems unseeded.

    Without a seed, NumPy takes 128 bits from the system, so a seed of about that size is rejected.
    """
    if isinstance(seeds.entropy, int) and 96 < seeds.entropy.bit_length() <= 128:
        raise UnsupportedState(
            "a NumPy generator without a seed (use self.choose, or a short seed)"
        )
    return seeds.entropy, seeds.spawn_key, seeds.pool_size, seeds.n_children_spawned


def build_seed_sequence(kind: Any, entropy: Any, key: Any, size: int, spawned: int) -> Any:
    return kind(entropy, spawn_key=key, pool_size=size, n_children_spawned=spawned)


HASH = Adapter(OPAQUE, read_hash)
SEED_SEQUENCE = Adapter(NATIVE, read_seed_sequence, build_seed_sequence)
BUILTIN_METHOD = Adapter(NATIVE, read_builtin_method, build_builtin_method)
CODECS = _multibytecodec.MultibyteIncrementalDecoder, _multibytecodec.MultibyteIncrementalEncoder
LIBRARY_ADAPTERS: dict[type, Adapter] = {
    **dict(table_adapters()),
    **{base: Adapter(OPAQUE, read) for base, read in ITERATOR_READERS.items()},
    types.MappingProxyType: view_adapter(types.MappingProxyType),
    bytearray: constructor_adapter(bytearray, lambda value: (bytes(memoryview(value)),)),
    array: constructor_adapter(array, lambda value: (value.typecode, array.tobytes(value))),
    Struct: constructor_adapter(Struct, lambda value: (value.format,)),
    slice: constructor_adapter(slice, lambda value: (value.start, value.stop, value.step)),
    memoryview: Adapter(NATIVE, read_memoryview, build_memoryview, needs_trial=True),
    **{base: stream_adapter(base) for base in (io.BytesIO, io.StringIO)},
    **{base: getstate_adapter(base, "errors") for base in CODECS},
    _random.Random: getstate_adapter(_random.Random),
    type(threading.Lock()): Adapter(NATIVE, read_lock, lambda _: threading.Lock()),
    type(threading.RLock()): constructor_adapter(type(threading.RLock()), read_lock),
    BaseExceptionGroup: constructor_adapter(
        BaseExceptionGroup, lambda e: (e.message, e.exceptions)
    ),
    types.CellType: Adapter(NATIVE, gc.get_referents, fill=fill_cell),
    types.MethodType: constructor_adapter(types.MethodType, lambda m: (m.__func__, m.__self__)),
    types.BuiltinMethodType: BUILTIN_METHOD,
    types.MethodWrapperType: BUILTIN_METHOD,
    partial: Adapter(NATIVE, lambda p: (p.func, p.args, p.keywords), build_partial),
    **dict.fromkeys(FRAMES, Adapter(OPAQUE, read_generator)),
    types.TracebackType: Adapter(OPAQUE, lambda t: (t.tb_frame.f_code.co_qualname, t.tb_next)),
    _json.make_scanner: Adapter(NATIVE, attrgetter(*JSON_OPTIONS), build_scanner),
    re.Pattern: Adapter(NATIVE, lambda p: (p.pattern, p.flags), lambda _, *p: re.compile(*p)),
    re.Match: Adapter(OPAQUE, lambda m: (m.re, m.string, m.pos, m.endpos, m.regs, m.lastindex)),
}
