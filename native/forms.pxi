# The common cases of freezing and thawing: scalars, the built-in containers and plain objects.
#
# Each class here is combined with its Python counterpart in `nodes/objects/` by inheritance. It
# holds the same attributes, replaces the main loop, and calls the Python methods for every other
# object. So one traversal may alternate between the two, and all errors come from the Python code.
# `nodes/objects/forms.py` describes forms, and the Python methods give the reasons for each rule.

from cpython.dict cimport PyDict_Next
from cpython.object cimport PyObject, PyObject_GenericGetAttr

import collections
import struct

cdef extern from "Python.h":
    # Unlike Cython's `list` and `dict`, these accept subclasses. They bypass any overrides.
    tuple stored_items "PyList_AsTuple" (object items)
    list stored_keys "PyDict_Keys" (object mapping)
    list stored_values "PyDict_Values" (object mapping)
    int store_entry "PyDict_SetItem" (object mapping, object key, object value) except -1
    int store_item "PyList_Append" (object items, object item) except -1
    int store_member "PySet_Add" (object members, object member) except -1
    object address_of "PyLong_FromVoidPtr" (void *pointer)

cdef extern from "marshal.h":
    bytes marshal_bytes "PyMarshal_WriteObjectToString" (object value, int version)

cdef enum:
    MAX_TERM_DEPTH = 16  # `traversal.MAX_DEPTH`
    MAX_FROZEN_COPIES = 10000  # `traversal.MAX_COPIES`
    SIMPLE_KEY_DEPTH = 3  # as in `Freezer.are_simple`
    # C recursion is not checked, so a form that is nested more deeply is thawed in Python.
    MAX_THAWED_DEPTH = 64

cdef object deque_type = collections.deque
cdef object defaultdict_type = collections.defaultdict
cdef object set_default_factory = vars(defaultdict_type)["default_factory"].__set__
cdef object double_format = struct.Struct(">d")
cdef tuple true_term = ("bool", 1)
cdef tuple false_term = ("bool", 0)


cdef inline bint is_atom(value) noexcept:
    return type(value) is str or type(value) is int or value is None or type(value) is bytes


cdef bint are_simple_keys(keys, int depth) except -1:
    """Return whether all keys are atoms, or tuples of them that are nested at most `depth` deep."""
    for key in keys:
        if is_atom(key):
            continue
        if not (type(key) is tuple and depth and are_simple_keys(key, depth - 1)):
            return False
    return True


cdef list simple_key_order(list keys):
    """Return the positions of simple keys, in the order of `Freezer.order`."""
    cdef list ranks = keys
    kind = type(keys[0])
    for key in keys:
        if type(key) is not kind or not (kind is str or kind is int):
            ranks = [marshal_bytes(each, 2) for each in keys]
            break
    cdef list positions = list(range(len(keys)))
    positions.sort(key=ranks.__getitem__)
    return positions


cdef bint has_plain_names(stored) except -1:
    """Return whether an instance's `__dict__` can be stored as it is, name by name."""
    cdef Py_ssize_t position = 0
    cdef PyObject *key
    if type(stored) is not dict:
        return False
    while PyDict_Next(stored, &position, &key, NULL):
        if type(<object>key) is not str or (<str>key).startswith("."):
            return False
    return "_attrs_cached_hash" not in <dict>stored


@cython.boundscheck(True)
cdef class FreezerCore:
    """The base class that speeds up `traversal.Freezer`."""

    cdef public object references, options, postponed
    cdef public tuple outer
    cdef public dict links
    cdef public list objects, instance_dicts, unreadable
    cdef public Py_ssize_t depth, copies
    cdef public bint needs_trial, is_thawable, has_order, holds_node
    # Parts of `references` and `options`.
    cdef dict code_terms, constants, classes
    cdef bint unordered, ignores_names, has_shared_dicts

    def __init__(self, references, options, tuple outer=()):
        self.references = references
        self.options = options
        self.outer = outer
        self.links = {}
        self.objects = []
        self.postponed = deque_type()
        self.instance_dicts = []
        self.unreadable = []
        self.is_thawable = True
        self.code_terms = references.terms
        self.constants = references.constants
        self.classes = references.classes
        self.unordered = options.unordered
        self.ignores_names = bool(options.ignore)
        self.has_shared_dicts = bool(options.shared_dicts)

    def run(self, value):
        cdef list form = [self.common_term(value)]
        cdef Py_ssize_t number
        while True:
            while len(form) - 1 < len(self.objects):
                number = len(form) - 1
                value, layout, name = self.objects[number]
                if self.must_sort_objects(value, layout.base):
                    self.postponed.append(number)
                    form.append(None)
                else:
                    form.append(self.common_record(value, layout, name))
            if not self.postponed:
                return tuple(form)
            number = self.postponed.popleft()
            form[number + 1] = self.record(*self.objects[number])

    def shared_dicts(self):
        cdef set seen = set()
        cdef set shared = set()
        for address in self.instance_dicts:
            if address in seen or address in self.links or address in self.constants:
                shared.add(address)
            seen.add(address)
        return shared

    def terms(self, values):
        return self.common_terms(tuple(values))

    cdef tuple common_terms(self, tuple values):
        cdef Py_ssize_t position
        for value in values:
            if not is_atom(value):
                break
        else:
            return values
        cdef list terms = list(values)
        for position in range(len(values)):
            value = values[position]
            if not is_atom(value):
                terms[position] = self.common_term(value)
        return tuple(terms)

    cdef common_term(self, value):
        if is_atom(value):
            return value
        kind = type(value)
        if kind is bool:
            return true_term if value is True else false_term
        if kind is float:
            return "float", double_format.pack(value)
        if self.depth >= MAX_TERM_DEPTH:  # this also bounds the recursion in C
            return self.term(value)
        if kind is tuple:
            self.depth += 1
            items = self.common_terms(<tuple>value)
            self.depth -= 1
            return "()", items
        address = address_of(<void *>value)
        known = self.code_terms.get(address) or self.links.get(address)
        if known:
            return known
        described = self.classes.get(kind)
        if described is None or kind is object or address in self.constants:
            return self.term(value)
        layout, name = described
        if layout.is_program:
            return self.term(value)
        if layout.is_node:
            self.holds_node = True
        if not layout.has_identity:
            return self.common_inline(value, layout, name)
        if layout.is_frozen:
            self.has_order = True
            if self.unordered and self.copies < MAX_FROZEN_COPIES:
                self.copies += 1
                return self.common_inline(value, layout, name)
        for freezer in self.outer:
            if address in freezer.links:
                return len(freezer.outer), freezer.links[address]
        link = "@", len(self.objects)
        self.links[address] = link
        self.objects.append((value, layout, name))
        return link

    cdef common_inline(self, value, layout, name):
        if layout.kind is tuple or self.must_sort_objects(value, layout.base):
            return self.inline(value, layout, name)
        self.depth += 1
        record = self.common_record(value, layout, name)
        self.depth -= 1
        return record

    cdef bint must_sort_objects(self, value, base) except -1:
        if base is set or base is frozenset:
            return not are_simple_keys(base.__iter__(value), SIMPLE_KEY_DEPTH)
        if self.unordered and (base is dict or base is defaultdict_type):
            return not are_simple_keys(stored_keys(value), SIMPLE_KEY_DEPTH)
        return False

    cdef common_record(self, value, layout, name):
        """Return the record of an object for which `must_sort_objects` is false."""
        base = layout.base
        attributes = None
        try:
            style, parts = self.read_content(value, base)
            if style is not None and (layout.has_dict or layout.slots):
                attributes = self.read_attributes(value, layout)
        except (MemoryError, RecursionError):
            raise
        except Exception:  # from a property of a subclass; the Python code reports it
            style = None
        if style is None:
            return self.record(value, layout, name)
        if (base is dict or base is defaultdict_type) and len(parts) > 3:
            self.has_order = True
        content = self.common_terms(parts)
        if not attributes:
            return style, name, content, (), ()
        if self.ignores_names:
            names, _ = self.attribute_names(attributes)
        else:
            names = self.shared_names(tuple(attributes), self.unordered)
        if self.ignores_names or self.unordered:
            values = [attributes[each] for each in names]
        else:
            values = stored_values(attributes) if type(attributes) is dict else attributes.values()
        return style, name, content, names, self.common_terms(tuple(values))

    cdef tuple read_content(self, value, base):
        """Return an object's style and its parts in their final order. None leaves it to Python."""
        cdef list keys, values, parts
        cdef Py_ssize_t position
        if base is object:
            return "object", ()
        if base is list:
            return "seq", (None,) + stored_items(value)
        if base is tuple:
            return "seq", (None, *base.__iter__(value))
        if base is deque_type:
            return "seq", (value.maxlen, *base.__iter__(value))
        if base is set or base is frozenset:
            keys = list(base.__iter__(value))
            if len(keys) > 1:
                keys = [keys[position] for position in simple_key_order(keys)]
            return "set", tuple(keys)
        if base is not dict and base is not defaultdict_type:
            return None, None
        parts = [None if base is dict else value.default_factory]
        keys = stored_keys(value)
        values = stored_values(value)
        if not are_simple_keys(keys, SIMPLE_KEY_DEPTH):  # the hash of another key can change
            return None, None
        is_sorted = self.unordered and len(keys) > 1
        for position in simple_key_order(keys) if is_sorted else range(len(keys)):
            parts.append(keys[position])
            parts.append(values[position])
        return "map", tuple(parts)

    cdef read_attributes(self, value, layout):
        cdef dict slots = layout.slots
        if not layout.has_dict:
            stored = {}
            for name, slot in slots.items():
                try:
                    stored[name] = slot.__get__(value)
                except AttributeError:  # it is unset
                    pass
            if "._attrs_cached_hash" in stored:
                return self.attributes(value, layout)
            return stored
        if slots:  # also a `__dict__` that the class hides behind a property, which must not run
            return self.attributes(value, layout)
        stored = PyObject_GenericGetAttr(value, "__dict__")
        if self.has_shared_dicts or not has_plain_names(stored):
            return self.attributes(value, layout)
        if not (self.unordered and layout.is_frozen):
            self.instance_dicts.append(address_of(<void *>stored))
        if len(stored) > 1:
            self.has_order = True
        return stored


@cython.boundscheck(True)
cdef bint has_no_links(tuple terms, int depth) except -1:
    """Return whether terms surely refer to no record. Those below `depth` levels might."""
    cdef tuple tagged
    for term in terms:
        if type(term) is not tuple:
            continue
        tagged = <tuple>term
        if not depth or tagged[0] == "@":
            return False
        if len(tagged) == 5:
            if not (has_no_links(tagged[2], depth - 1) and has_no_links(tagged[4], depth - 1)):
                return False
        elif tagged[0] == "()" and not has_no_links(tagged[1], depth - 1):
            return False
    return True


@cython.boundscheck(True)
cdef class ThawerCore:
    """The base class that speeds up `thawing.Thawer`.

    The second pass recurses from record to record, so it stays in Python, which checks its stack.
    """

    cdef public object root, references, sets
    cdef public tuple records
    cdef public bint is_first_pass
    cdef public Py_ssize_t deferrals
    cdef public list tables, layouts, objects
    cdef dict named  # `references.objects`
    cdef object unbuilt_mark, building_mark, layout_of

    def __init__(self, tuple form not None, references, sets):
        self.root = form[0]
        self.records = form[1:]
        self.references = references
        self.sets = sets
        self.is_first_pass = True
        self.tables = []
        self.named = references.objects
        self.unbuilt_mark, self.building_mark = self.marks
        self.layout_of = self.class_layout
        self.layouts = [self.common_layout(record) for record in self.records]
        self.objects = []
        for layout in self.layouts:
            if layout.kind is list:
                self.objects.append([])
            elif layout.kind is dict:
                self.objects.append({})
            elif layout.adapter.build:
                self.objects.append(self.unbuilt_mark)
            else:
                self.objects.append(self.create_empty(layout))

    def first_pass(self):
        cdef set postponed = set()
        cdef Py_ssize_t number, deferrals_before
        for number in reversed(range(len(self.records))):
            deferrals_before = self.deferrals
            value = self.objects[number]
            if value is self.unbuilt_mark:
                self.complete(number)
            else:
                self.common_fill(value, self.records[number], self.layouts[number], 0)
            if self.deferrals != deferrals_before:
                postponed.add(number)
        return postponed

    def root_value(self):
        return self.common_value(self.root, 0)

    cdef create_empty(self, layout):
        kind = layout.kind
        return layout.base.__new__(self.sets.get(kind, kind))

    cdef common_layout(self, tuple record):
        kind = self.named.get(record[1])
        if kind is None or record[0] == "opaque":
            return self.layout(record)
        return self.layout_of(kind)

    cdef tuple common_values(self, tuple terms, int depth):
        cdef Py_ssize_t position
        for term in terms:
            if type(term) is tuple:
                break
        else:
            return terms
        cdef list values = list(terms)
        for position in range(len(terms)):
            term = terms[position]
            if type(term) is tuple:
                values[position] = self.common_value(term, depth + 1)
        return tuple(values)

    cdef common_value(self, term, int depth):
        if type(term) is not tuple:
            return term
        cdef tuple tagged = <tuple>term
        if depth > MAX_THAWED_DEPTH:
            return self.value(term)
        if len(tagged) == 5:
            return self.inline_value(tagged, depth)
        tag = tagged[0]
        if tag == "@":
            value = self.objects[tagged[1]]
            if value is not self.unbuilt_mark and value is not self.building_mark:
                return value
        elif tag == "()":
            # A copy, as in Python: `is` must not tell whether two tuples came from one form.
            return (*self.common_values(tagged[1], depth),)
        elif tag == "bool":
            return tagged[1] == 1
        elif tag == "float":
            return double_format.unpack(tagged[1])[0]
        elif tag == "ref" and tagged[1] in self.named:
            return self.named[tagged[1]]
        elif tag == "enum" and tagged[1] in self.named and type(tagged[2]) is str:
            return self.named[tagged[1]]._member_map_[tagged[2]]
        return self.value(term)

    cdef inline_value(self, tuple record, int depth):
        """Return the object of a record that is part of another term."""
        cdef Py_ssize_t deferrals_before = self.deferrals
        cdef tuple content = record[2]
        layout = self.common_layout(record)
        base = layout.base
        if base is object:
            value = self.create_empty(layout)
        elif base is tuple:
            items = self.common_values(content, depth)
            if self.deferrals != deferrals_before:
                return self.unbuilt_mark
            value = base.__new__(layout.kind, items[1:])
        elif base is frozenset and self.is_first_pass and has_no_links(content, MAX_TERM_DEPTH):
            kind = layout.kind
            value = base.__new__(self.sets.get(kind, kind), self.common_values(content, depth))
        else:
            return self.value(record)
        if record[3]:
            self.common_fill(value, record, layout, depth)
        return value

    cdef common_fill(self, value, tuple record, layout, int depth):
        """Fill an object in the first pass, or one without a mutable content in any pass."""
        cdef tuple content, names, terms, parts
        cdef dict slots = layout.slots
        cdef Py_ssize_t position
        style, _, content, names, terms = record
        base = layout.base
        if names:
            if layout.nullable or ".__dict__" in names or (slots and layout.has_dict):
                return self.fill(value, record, layout)
            parts = self.common_values(terms, depth)
            if slots:
                for position in range(len(names)):
                    slots[names[position]].__set__(value, parts[position])
            else:
                stored = PyObject_GenericGetAttr(value, "__dict__")
                if type(stored) is dict:
                    for position in range(len(names)):
                        store_entry(stored, names[position], parts[position])
                else:  # the class has replaced its `__dict__`
                    stored.update(zip(names, parts))
        if not content:
            return
        if base is list:
            parts = self.common_values(content, depth)
            for position in range(1, len(parts)):
                store_item(value, parts[position])
            return
        fill = layout.adapter.fill
        if fill is None:
            return
        if style == "set" or style == "map":
            keys = content if style == "set" else content[1::2]
            if not has_no_links(keys, MAX_TERM_DEPTH) and self.must_wait(keys):
                return
        parts = self.common_values(content, depth)
        if base is set:
            for part in parts:
                store_member(value, part)
            return
        if base is not dict and base is not defaultdict_type:
            return fill(value, parts)
        for position in range(1, len(parts), 2):
            store_entry(value, parts[position], parts[position + 1])
        if base is defaultdict_type:
            set_default_factory(value, parts[0])
