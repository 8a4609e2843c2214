# Most calls of a handler end in a state, or send a message, that has been frozen before. To build
# its form again takes an allocation for each part. So `freeze` first looks up the value's *image*:
# flat bytes, written in one pass.
#
# Values with equal images have equal forms. The converse need not hold, so nothing is sorted, and
# classes and constants are written as their addresses. An image never leaves the process.

from cpython.long cimport PyLong_AsLongLongAndOverflow
from libc.string cimport memcpy

cdef extern from "Python.h":
    void *text_data "PyUnicode_DATA" (object text)
    object instance_dict "PyObject_GenericGetDict" (object value, void *context)
    int text_width "PyUnicode_KIND" (object text)

cdef enum:
    MAX_IMAGE_BYTES = 32768
    MAX_IMAGE_DEPTH = 64  # C recursion is not checked


@cython.final
cdef class ImageWriter:
    """Each part is a word with a letter and a count, and then its data or its own parts.

    The methods return false for a value that has no image, which is then frozen as usual.
    """

    cdef char *buffer
    cdef Py_ssize_t size
    cdef dict offsets  # at which each object was written, by address
    cdef dict code_terms, constants, classes
    cdef list tables  # the sets and dicts in which the hash of a key may have changed
    cdef bint copies_containers

    cdef inline bint put(self, char letter, size_t count, const void *data, size_t size) noexcept:
        cdef u32 word = count << 8 | letter
        if count > MAX_IMAGE_BYTES or self.size + 4 + size > MAX_IMAGE_BYTES:
            return False
        memcpy(self.buffer + self.size, &word, 4)
        memcpy(self.buffer + self.size + 4, data, size)
        self.size += 4 + size
        return True

    cdef inline bint put_address(self, char letter, value) noexcept:
        cdef void *address = <void *>value
        return self.put(letter, 0, &address, sizeof(address))

    cdef bint write_all(self, tuple values, int depth) except -1:
        if not self.put(b"(", len(values), self.buffer, 0):
            return False
        for value in values:
            if not self.write(value, depth - 1):
                return False
        return True

    cdef bint write(self, value, int depth) except -1:
        cdef int overflow, width
        cdef long long integer
        cdef double real
        kind = type(value)
        if kind is str:
            width = text_width(value)
            return self.put(width, len(<str>value), text_data(value), width * len(<str>value))
        if kind is int:
            integer = PyLong_AsLongLongAndOverflow(value, &overflow)
            return not overflow and self.put(b"i", 0, &integer, sizeof(integer))
        if value is None or kind is bool:
            return self.put_address(b"&", value)
        if kind is bytes:
            return self.put(b"b", len(<bytes>value), <char *>value, len(<bytes>value))
        if kind is float:
            real = value
            return self.put(b"f", 0, &real, sizeof(real))
        if depth <= 0:
            return False
        if kind is tuple:
            return self.write_all(<tuple>value, depth)
        address = address_of(<void *>value)
        if address in self.code_terms:
            return self.put_address(b"&", value)
        if address in self.constants:
            return not self.copies_containers and self.put_address(b"&", value)
        offset = self.offsets.setdefault(address, self.size)
        if offset != self.size:
            return self.put(b"@", offset, self.buffer, 0)
        return self.write_object(value, kind, depth - 1)

    cdef bint write_object(self, value, kind, int depth) except -1:
        if kind is dict or kind is list:
            return self.put_address(b"{", kind) and self.write_content(value, kind, depth)
        described = self.classes.get(kind)
        if described is None or kind is object:
            return False
        layout = (<tuple>described)[0]
        base = layout.base
        # A subclass may override `maxlen` or `default_factory`.
        if kind is not base and (base is deque_type or base is defaultdict_type):
            return False
        if layout.is_program:
            return False
        if not (self.put_address(b"{", layout.kind) and self.write_content(value, base, depth)):
            return False
        for slot in (<dict>layout.slots).values():
            try:
                parts = (slot.__get__(value),)
            except AttributeError:  # it is unset
                parts = ()
            if not self.write_all(parts, depth):
                return False
        return not layout.has_dict or self.write(instance_dict(value, NULL), depth)

    cdef bint write_content(self, value, base, int depth) except -1:
        if base is object:
            return True
        if base is list:
            return self.write_all(stored_items(value), depth)
        if base is set or base is frozenset or base is tuple:
            members = tuple(base.__iter__(value))
            if base is not tuple and not is_atomic(members):
                self.tables.append((base, value))
            return self.write_all(members, depth)
        if base is deque_type:
            return self.write_all((value.maxlen, *base.__iter__(value)), depth)
        if base is defaultdict_type:
            if not self.write(value.default_factory, depth):
                return False
        elif base is not dict:
            return False
        cdef Py_ssize_t position = 0
        cdef PyObject *key
        cdef PyObject *item
        cdef bint are_simple = True
        while PyDict_Next(value, &position, &key, &item):
            are_simple &= is_atom(<object>key) or is_atomic(<object>key)
            if not (self.write(<object>key, depth) and self.write(<object>item, depth)):
                return False
        if not are_simple:
            self.tables.append((base, value))
        return self.put(b"}", 0, self.buffer, 0)


def image_of(value, references, bint copies_containers, has_current_hashes):
    """Return a value's image, or None if it has none."""
    cdef char[MAX_IMAGE_BYTES] buffer
    cdef ImageWriter writer = ImageWriter.__new__(ImageWriter)
    buffer[0] = writer.copies_containers = copies_containers
    writer.buffer = buffer
    writer.size = 1
    writer.offsets = {}
    writer.tables = []
    writer.code_terms = references.terms
    writer.constants = references.constants
    writer.classes = references.classes
    try:
        is_written = writer.write(value, MAX_IMAGE_DEPTH)
        for base, table in writer.tables:
            is_written = is_written and has_current_hashes(base, table)
    except Exception:  # from the user's `__hash__`; the traversal reports it
        is_written = False
    return buffer[: writer.size] if is_written else None
