# The common cases of `nodes/values/identity.py`: tuples, frozensets and frozen dataclasses.
#
# The recursive methods never call the Python encoders. They return None, the entry point passes the
# whole value to those, and they try it again on each part. So the recursion in C is bounded, and a
# value that is nested too deeply is reported by the Python code.

from cpython.mem cimport PyMem_Calloc

cdef extern from "Python.h":
    str integer_text "PyNumber_ToBase" (object number, int base)

cdef enum:
    MAX_ENCODED_DEPTH = 24
    TEXT_PLACE_BITS = 17
    TEXT_PLACES = 131072


cdef struct TextEntry:
    PyObject* value  # NULL if the entry is free
    PyObject* text


cdef inline bint has_exact_repr(value) noexcept:
    return type(value) is str or type(value) is int or value is None or type(value) is bool


@cython.final
cdef class TextsByAddress:
    """The recent encodings, in a hash table with linear probing. It keeps their values alive."""

    cdef TextEntry* entries
    cdef list kept  # owns what `entries` points to: each value, then its text
    cdef Py_ssize_t size, max_size, entry_size  # in bytes

    def __init__(self, max_size, entry_size):
        if 2 * (max_size // entry_size) > TEXT_PLACES:
            raise ValueError("the table would be more than half full")
        self.entries = <TextEntry*>PyMem_Calloc(TEXT_PLACES, sizeof(TextEntry))
        if self.entries == NULL:
            raise MemoryError
        self.kept = []
        self.max_size = max_size
        self.entry_size = entry_size

    def __dealloc__(self):
        PyMem_Free(self.entries)

    cdef inline TextEntry* find(self, PyObject* value) noexcept:
        """Return the entry of a value, or the free one that it would get."""
        # Fibonacci hashing: the multiplier is 2**64 divided by the golden ratio.
        cdef u64 place = (<u64><size_t>value * 0x9E3779B97F4A7C15ULL) >> (64 - TEXT_PLACE_BITS)
        while self.entries[place].value != NULL and self.entries[place].value != value:
            place = (place + 1) % TEXT_PLACES
        return &self.entries[place]

    cdef int add(self, value, str text) except -1:
        if self.size + len(text) + self.entry_size > self.max_size:
            self.clear()
        cdef TextEntry* entry = self.find(<PyObject*>value)
        if entry.value != NULL:  # another thread was faster
            return 0
        self.kept.append(value)
        self.kept.append(text)
        self.size += len(text) + self.entry_size
        entry.value = <PyObject*>value
        entry.text = <PyObject*>text
        return 0

    cdef int clear(self) except -1:
        cdef list emptied = []
        cdef list kept = self.kept
        if len(kept) > TEXT_PLACES // 64:
            memset(self.entries, 0, TEXT_PLACES * sizeof(TextEntry))
        else:  # some models need this after every call
            # In reverse order, each entry is still at the end of an unbroken run of probes.
            # A text has no entry, because no `str` is cached.
            for value in reversed(kept):
                self.find(<PyObject*>value).value = NULL
        self.size = 0
        # The values are freed only on return, since a finalizer may encode others.
        self.kept = emptied
        return 0


@cython.final
cdef class QuickEncoder:
    """Replaces the functions of the same names. `encode_any` and the like are the Python code."""

    cdef TextsByAddress recent
    cdef dict encoders, shapes
    cdef set dict_records
    cdef object set_encoder, encode_any, encode_any_node, encode_any_tuple, equality_by_address

    def __init__(
        self,
        *,
        encoders,
        shapes,
        dict_records,
        set_encoder,
        encode_any,
        encode_any_node,
        encode_any_tuple,
        max_bytes,
        entry_bytes,
    ):
        self.recent = TextsByAddress(max_bytes, entry_bytes)
        self.encoders = encoders
        self.shapes = shapes
        self.dict_records = dict_records
        self.set_encoder = set_encoder
        self.encode_any = encode_any
        self.encode_any_node = encode_any_node
        self.encode_any_tuple = encode_any_tuple
        self.equality_by_address = object.__eq__

    def identity(self, value, /):
        return self.any_text(value)

    def node_identity(self, node, /):
        if type(node).__eq__ is self.equality_by_address:
            return self.encode_any_node(node)
        return self.any_text(node)

    def encode_tuple(self, items, /):
        text = self.tuple_text(items, MAX_ENCODED_DEPTH) if type(items) is tuple else None
        return self.encode_any_tuple(items) if text is None else text

    def clear_cache(self):
        self.recent.clear()

    def is_copy(self, first, second):
        """Return whether two values are surely the same state."""
        return self.are_copies(first, second, MAX_ENCODED_DEPTH)

    cdef str any_text(self, value):
        cdef str text = self.text_of(value, MAX_ENCODED_DEPTH)
        if text is None:
            text = self.encode_any(value)
            if "\2" not in text:  # `MUTABLE`
                self.recent.add(value, text)
        return text

    cdef str text_of(self, value, int depth):
        if type(value) is int:
            return integer_text(value, 16)
        if has_exact_repr(value):
            return repr(value)
        cdef TextEntry* known = self.recent.find(<PyObject*>value)
        if known.value != NULL:
            return <str>known.text
        text = self.new_text(value, depth - 1) if depth else None
        if text is not None:
            self.recent.add(value, text)
        return text

    cdef str new_text(self, value, int depth):
        kind = type(value)
        if kind is tuple:
            return self.tuple_text(<tuple>value, depth)
        if kind is bytes or (kind is float and value == value):  # a NaN is encoded by its address
            return repr(value)
        encoder = self.encoders.get(kind)
        if encoder is self.set_encoder:
            return self.set_text(value, depth)
        shape = self.shapes.get(encoder)
        if shape is None:
            return None
        tag, names, declared = <tuple>shape
        if names is None:
            text = self.tuple_text(tuple(tuple.__iter__(value)), depth)
            return None if text is None else f"{tag}[{text}]"
        if declared is not None:
            for name in value.__dict__:
                if name not in <set>declared:
                    return None
        try:
            parts = [getattr(value, name) for name in <tuple>names]
        except AttributeError:
            return None
        text = self.tuple_text(tuple(parts), depth)
        return None if text is None else tag + text

    cdef str tuple_text(self, tuple items, int depth):
        for item in items:
            if not has_exact_repr(item):
                break
        else:
            try:
                text = repr(items)
            except ValueError:  # an integer with too many digits
                return None
            return text  # outside the `try`; see extension.pyx
        parts = self.texts_of(items, depth)
        return None if parts is None else f"({','.join(parts)})"

    cdef str set_text(self, value, int depth):
        parts = self.texts_of(tuple(frozenset.__iter__(value)), depth)
        if parts is None:
            return None
        parts.sort()
        return f"\3({','.join(parts)})"

    cdef list texts_of(self, tuple items, int depth):
        cdef list parts = []
        for item in items:
            text = self.text_of(item, depth)
            if text is None:
                return None
            parts.append(text)
        return parts

    cdef bint are_copies(self, first, second, int depth) except -1:
        cdef Py_ssize_t position
        if first is second:
            return True
        kind = type(first)
        if kind is not type(second) or not depth:
            return False
        if has_exact_repr(first):
            return first == second
        if kind is tuple:
            if len(<tuple>first) != len(<tuple>second):
                return False
            for position in range(len(<tuple>first)):
                part = (<tuple>first)[position]
                if not self.are_copies(part, (<tuple>second)[position], depth - 1):
                    return False
            return True
        if kind in self.dict_records:
            left = first.__dict__
            right = second.__dict__
            if list(left) != list(right):
                return False
            return self.are_copies(tuple(left.values()), tuple(right.values()), depth)
        text = self.text_of(first, depth)
        return text is not None and text == self.text_of(second, depth)


cdef extern from "Python.h":
    int enter_recursion "Py_EnterRecursiveCall" (const char *where) except -1
    void leave_recursion "Py_LeaveRecursiveCall" ()


cpdef bint is_atomic(value) except -1:
    """As in nodes/values/identity.py."""
    if type(value) is not tuple:
        return is_atom(value) or type(value) is bool
    enter_recursion(b"")
    try:
        for part in <tuple>value:
            if not is_atomic(part):
                return False
        return True
    finally:
        leave_recursion()
