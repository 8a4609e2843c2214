# The common cases of `nodes/values/identity.py`: tuples, frozensets and frozen dataclasses.
#
# This code never calls the Python encoders. It gives up, and they try it again on each part.
# So its recursion is bounded, and a value that is nested too deeply is reported by the Python code.

cdef enum:
    MAX_ENCODED_DEPTH = 24


cdef inline bint has_exact_repr(value) noexcept:
    return type(value) is str or type(value) is int or value is None or type(value) is bool


cdef class QuickEncoder:
    """Encodes immutable values as `identity` does. Its methods return None where they cannot."""

    cdef dict recent, encoders, shapes
    cdef set dict_records
    cdef object set_encoder
    cdef Py_ssize_t max_bytes, entry_bytes
    cdef Py_ssize_t cached_bytes  # of the entries that it has added to `recent`

    def __init__(
        self, *, recent, encoders, shapes, dict_records, set_encoder, max_bytes, entry_bytes
    ):
        self.recent = recent
        self.encoders = encoders
        self.shapes = shapes
        self.dict_records = dict_records
        self.set_encoder = set_encoder
        self.max_bytes = max_bytes
        self.entry_bytes = entry_bytes

    def identity(self, value):
        return self.text_of(value, MAX_ENCODED_DEPTH)

    def encode_tuple(self, items):
        return self.tuple_text(items, MAX_ENCODED_DEPTH) if type(items) is tuple else None

    def is_copy(self, first, second):
        """Return whether two values are surely the same state."""
        return self.are_copies(first, second, MAX_ENCODED_DEPTH)

    cdef str text_of(self, value, int depth):
        if type(value) is int:
            return hex(value)
        if has_exact_repr(value):
            return repr(value)
        address = address_of(<void *>value)
        known = self.recent.get(address)
        if known is not None:
            return known[0]
        text = self.new_text(value, depth - 1) if depth else None
        if text is not None:
            self.cached_bytes += len(text) + self.entry_bytes
            if self.cached_bytes > self.max_bytes:
                self.recent.clear()
                self.cached_bytes = 0
            self.recent[address] = text, value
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
        tag, names, declared = shape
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
                return repr(items)
            except ValueError:  # an integer with too many digits
                return None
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
