"""Compare classes that a program defines while it runs by their contents, not by their names.

The checker's states normally refer to a class by name. But the checker makes many copies of a
program, and each copy runs a local `class` statement anew. The methods may capture that copy's
variables. So such a class is data, like a closure: its bases and members are part of the state, and
each instance refers to it. Two runs of one `class` statement give equal classes if the members are
equal.

A `ClassLayout` tells the checker which parts of an object to compare, and `references.classes`
caches a layout for each class.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from types import CodeType, GetSetDescriptorType, MemberDescriptorType
from typing import Any
from weakref import ref

from roamcheck.nodes.guards.reachability import CachedFunction, TupleField
from roamcheck.nodes.guards.watches import INTERPRETER_CACHES
from roamcheck.nodes.objects.adapters import Adapter
from roamcheck.nodes.objects.class_layout import HEAP_TYPE, ClassLayout
from roamcheck.nodes.objects.definitions import WRAPPERS
from roamcheck.nodes.objects.forms import OPAQUE
from roamcheck.nodes.objects.references import References
from roamcheck.nodes.support.inspection import is_a

from .caches import has_known_layout, read_entries

IMMUTABLE_TYPE = 1 << 8  # CPython's Py_TPFLAGS_IMMUTABLETYPE
# The class attributes that are not compared. `__module__` depends on how the model was loaded, and
# the others only describe the rest of the class.
METADATA = INTERPRETER_CACHES | {
    *("__module__", "__doc__", "__orig_bases__", "__parameters__"),
    "__dataclass_params__",
}
OWN_CLASS = ".__class__"  # the field by which an instance refers to a class that a step defined
FIELDS = (GetSetDescriptorType, MemberDescriptorType, TupleField)


class StepClasses:
    """The set of classes that steps have defined, as opposed to those that existed before."""

    def __init__(self, references: References) -> None:
        """Record which classes exist before the steps, and apply `layout` to the cached layouts."""
        self.references = references
        # The classes that exist now, by address. There may be thousands, for which a
        # `WeakValueDictionary` would be slow to fill and to free.
        self.earlier: dict[int, ref[type]] = {}
        self.codes: dict[CodeType, CodeType] = {}
        queue: list[type] = [object]
        for kind in queue:  # the queue grows during the loop
            if id(kind) not in self.earlier:
                self.earlier[id(kind)] = ref(kind)
                queue += type.__subclasses__(kind)
        for kind, (layout, name) in references.classes.items():
            references.classes[kind] = self.layout(layout, is_step_class=False), name

    def __contains__(self, item: object) -> bool:
        """Return whether `item` is a new class, other than an immutable one from a C module."""
        if not is_a(item, type):
            return False
        if id(item) in self.earlier and self.earlier[id(item)]() is item:  # not a reused address
            return False
        return item.__flags__ & (HEAP_TYPE | IMMUTABLE_TYPE) == HEAP_TYPE

    def layout(self, layout: ClassLayout, is_step_class: bool) -> ClassLayout:
        """Return `layout`, extended to compare the classes and caches that a step may create.

        A class is compared by its members, and a cached function by its entries. If a step defined
        `layout.kind` itself (`is_step_class`), an instance's `__class__` is compared like a field.
        """
        if issubclass(layout.kind, type):
            adapter = Adapter(OPAQUE, read_class)
            layout = replace(layout, adapter=adapter, slots={}, has_dict=False, has_identity=True)
        elif layout.kind is CachedFunction and has_known_layout():  # a step may define a cache too
            layout = replace(layout, adapter=Adapter(OPAQUE, read_cache))
        if is_step_class:
            layout = replace(layout, slots={**layout.slots, OWN_CLASS: vars(object)["__class__"]})
        return layout

    def forget(self) -> None:
        """Drop the layouts of step-defined classes, since they keep copies of programs alive."""
        for kind, (layout, _) in [*self.references.classes.items()]:
            if OWN_CLASS in layout.slots:
                del self.references.classes[kind]

    def first_equal(self, code: CodeType) -> CodeType:
        """Return one shared object for all equal copies of generated code, and other code
        unchanged.

        For example, `dataclass` generates equal methods anew in each copy of a program.
        """
        return self.codes.setdefault(code, code) if code.co_filename.startswith("<") else code


def read_cache(cache: Any) -> tuple[object, ...]:
    """Return what states compare of an `lru_cache` that a step has made: its limit and entries."""
    return cache.cache_parameters()["maxsize"], read_entries(cache)


def read_class(kind: Any) -> Iterator[object]:
    """Yield the parts of a class that states compare: its names, bases and members.

    Members that Python generates anew for each copy are reduced to what the user wrote. Fields
    become their defaults, a wrapper such as `property` its functions, and a slot its name.
    """
    yield from (kind.__name__, kind.__qualname__, kind.__bases__)
    for name, member in vars(kind).items():
        if name in METADATA:
            continue
        yield name
        if name == "__dataclass_fields__":
            yield tuple((f.name, f.default, f.default_factory) for f in member.values())
        elif name == "__new__" and "_fields" in vars(kind):  # `namedtuple` has generated it
            yield kind.__new__.__defaults__
        elif type(member) in WRAPPERS:
            yield type(member), *(getattr(member, part) for part in WRAPPERS[type(member)])
        elif type(member) not in FIELDS:
            yield member
