"""Make a set of objects iterate in the same order in every copy of an asyncio program.

Objects such as stream writers are hashed by their addresses, which differ from copy to copy. So the
objects that a program creates get the hash 0 instead. Their order then depends only on how the set
was built. `set_orders.py` explores the other orders, from that one on.

During a step, the object's class is patched to return 0. The patch is then removed, but the object
must keep its hash. So between steps the object belongs to a subclass that adds only the hash.

Patching slows every step. So a class is patched only after one of its instances has been found in a
set, and the step that put it there is run again. Tasks and futures always get the hash 0.
"""

from __future__ import annotations

import asyncio
import sys
import weakref
from abc import ABCMeta
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dis import get_instructions
from itertools import count, pairwise
from types import BuiltinFunctionType, FrameType, ModuleType
from typing import Any, override

from roamcheck.nodes.class_node import CURRENT
from roamcheck.nodes.objects.class_layout import ORIGINAL_CLASS
from roamcheck.nodes.objects.forms import ATOMS
from roamcheck.nodes.objects.references import References
from roamcheck.nodes.support.host_threads import Shield
from roamcheck.nodes.support.inspection import is_a
from roamcheck.nodes.support.native_types import IMMUTABLE_TYPE
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .frames import is_program_code, is_users, line_of

BASE_TYPE, HAS_GC = 1 << 10, 1 << 14  # CPython's Py_TPFLAGS_BASETYPE and Py_TPFLAGS_HAVE_GC
UNSET = object()
ASYNCIO_SHIELD = Shield([(asyncio, "Future"), (asyncio, "Task")])
DEFAULT_NAMES = ("Task", "")  # from `create_task`, and from `Task(...)`
ONE_ORDER = "only one iteration order of each set is tried in libraries"
ALREADY_DONE = (
    "{name} passes several finished tasks to asyncio.as_completed at {line}, which returns them in"
    " any order, but only one is checked; use asyncio.wait, or iterate over a list"
)
SETS = (set, frozenset, weakref.WeakSet)
# The names that suggest a set. The name `set` is tested apart, since it may mean `Event.set`.
SET_MAKERS = {"frozenset", "WeakSet", "all_tasks"}
Objects = dict[int, "weakref.ref[Any]"]  # by address
set_class = vars(object)["__class__"].__set__  # bypasses `__setattr__`


class StandsForBase(ABCMeta):
    """The metaclass of the `Future` and `Task` below, which replace asyncio's during a step.

    It makes `isinstance(x, asyncio.Future)` still accept instances of the original class.
    """

    @override
    def __instancecheck__(cls, instance: object) -> bool:
        return cls.__subclasscheck__(type(instance))

    @override
    def __subclasscheck__(cls, other: type) -> bool:
        if cls is Future or cls is Task:
            return issubclass(other, cls.__bases__[0])
        return super().__subclasscheck__(other)


# asyncio's `Future` and `Task` are written in C and cannot be patched, so they get subclasses.
class Future(asyncio.Future[Any], metaclass=StandsForBase):
    @override
    def __hash__(self) -> int:
        return 0


class Task(asyncio.Task[Any], metaclass=StandsForBase):
    name_number = 0

    def __init__(self, coro: Any, **options: Any) -> None:
        # Use the real hash during `__init__`, which adds the task to asyncio's weak set of all
        # tasks. Equal hashes would make that set slow. An eager task gets the hash 0 at once, since
        # it already runs in `__init__`.
        self.is_new = not options.get("eager_start")
        if options.get("name") is None:  # asyncio would count the tasks of all copies
            options["name"] = ""
        super().__init__(coro, **options)
        self.is_new = False
        # An eager task may have ended already, so the loop would never meet it or its exception.
        if options.get("eager_start") and (watch := getattr(self._loop, "watch", None)):
            watch(self)

    @override
    def get_name(self) -> str:
        """Return the task's name. A default name gets its number when a program first reads it.

        If every task were numbered, no state would recur. Reads by the standard library, and reads
        between steps, assign no number. A number assigned for another library is reused once the
        task has ended. A number assigned for the user's code is never reused.
        """
        name = super().get_name()
        if name not in DEFAULT_NAMES:
            return name
        caller = sys._getframe(1)
        if not self.name_number and CURRENT.value is not None and is_program_code(caller):
            loop: Any = self.get_loop()
            used = {getattr(task, "name_number", 0) for task in loop.unfinished_tasks().values()}
            self.name_number = next(n for n in count(loop.named_tasks + 1) if n not in used)
            if is_users(caller):
                loop.named_tasks = self.name_number
        return f"Task-{self.name_number}" if self.name_number else "Task"

    @override
    def __hash__(self) -> int:
        return object.__hash__(self) if self.is_new else 0


class ConstantHashes:
    """Gives the hash 0 to instances of the classes that one network's programs put into sets."""

    def __init__(self, references: References) -> None:
        self.references = references
        self.subclasses: dict[type, type] = {}  # by original class
        self.originals: dict[type, type] = {}  # by subclass
        self.patches: list[tuple[type, str, object, object]] = []  # class, name, old, new
        # By loop, the instances that have the hash 0. Weak, so that a discarded copy can be freed.
        self.created: weakref.WeakKeyDictionary[object, Objects] = weakref.WeakKeyDictionary()
        self.current: Objects = {}  # the entry of `created` for the running loop
        self.has_met_order = False  # whether a set has had several members; the verdict says so
        self.has_loose_order = False  # whether a set's order may have depended on addresses
        self.add(asyncio.StreamWriter)  # always patched, even for sets that last less than a step

    def has_fixed_order(self, members: Sequence[Any]) -> bool:
        """Return whether a set with these members iterates alike in every copy and process.

        If so, its order becomes part of the state. This also patches the members' classes that
        still hash by address. If the order may depend on addresses, it sets `has_loose_order`.
        Every step then runs twice, to see if the order matters.
        """
        self.has_met_order |= len(members) > 1
        parts = [*hashed_parts(members)]
        for part in parts:
            if (
                type(part) not in self.subclasses
                and self.is_own(part)
                and self.can_patch(type(part))
            ):
                self.add(type(part))
        is_fixed = all(type(member) not in ATOMS and hash(member) == 0 for member in members)
        self.has_loose_order |= len(members) > 1 and bool(parts) and not is_fixed
        return is_fixed

    def is_own(self, value: object) -> bool:
        """Return whether `value` belongs to one copy of a program, unlike a constant or a class."""
        return id(value) not in self.references.constants and not is_a(value, type)

    def can_patch(self, kind: Any) -> bool:
        """Return whether a class hashes by address, can be changed, and is shared by all copies."""
        if kind.__hash__ is not object.__hash__ or not can_be_subclassed(kind):
            return False
        layout, name = self.references.describe(kind)
        # Leave alone nodes, and classes whose instances are code (`is_program`), such as
        # metaclasses. A class that a step has defined (`local_names`) is another one in each copy.
        return not (layout.is_program or layout.is_node or name in self.references.local_names)

    def add(self, kind: type) -> None:
        """Subclass and patch a class. States describe the subclass as the class itself."""
        subclass = self.subclasses[kind] = hash_subclass_of(kind)
        self.originals[subclass] = kind
        self.references.classes[subclass] = self.references.describe(kind)
        for name, method in self.stand_ins(kind):
            self.patches.append((kind, name, vars(kind).get(name, UNSET), method))

    def stand_ins(self, kind: Any) -> Iterator[tuple[str, Callable[..., Any]]]:
        """Yield the `__init__` and `__hash__` that `kind` has during a step, each with its name.

        Instances that the running program did not create behave as before.
        """
        own = dict(vars(kind))

        def original(instance: Any, name: str) -> Any:
            """Return the bound method that the class had or inherited before the patch."""
            if name in own:
                return own[name].__get__(instance, kind)
            return getattr(super(kind, instance), name)

        def initialize(instance: Any, /, *arguments: Any, **options: Any) -> None:
            """Note a new instance as one that gets the hash 0, then run the real `__init__`."""
            if type(instance) is kind and self.is_own(instance):
                try:
                    self.current[id(instance)] = weakref.ref(instance)
                except TypeError:  # it has `__slots__`, so it cannot be found again
                    set_class(instance, self.subclasses[kind])
            method = original(instance, "__init__")
            # `object.__init__` would now refuse the arguments that were meant for `__new__`.
            if getattr(method, "__objclass__", None) is not object:
                method(*arguments, **options)

        def constant_hash(instance: object) -> Any:
            """Return 0 if the running program made this very object, and else its usual hash."""
            reference = self.current.get(id(instance))
            if reference is not None and reference() is instance:
                return 0
            return original(instance, "__hash__")()

        yield "__init__", initialize
        yield "__hash__", constant_hash

    @contextmanager
    def applied(self, loop: object) -> Iterator[None]:
        """Patch the classes for one step of the program that owns `loop`.

        During the step, the program's objects have their original classes, so it never sees a
        subclass. Afterwards they return to their subclasses, which keep the hash 0 without any
        patch.
        """
        patches = [*self.patches]  # undo only these, even if more are added meanwhile
        created = self.current = self.created.setdefault(loop, {})
        for kind, name, _, method in patches:
            type.__setattr__(kind, name, method)
        futures = vars(asyncio)["Future"], vars(asyncio)["Task"]
        try:
            ASYNCIO_SHIELD.put_up()
            vars(asyncio).update(Future=Future, Task=Task)
            reassign(created, self.originals)
            yield
        finally:
            reassign(created, self.subclasses)
            vars(asyncio).update(Future=futures[0], Task=futures[1])
            ASYNCIO_SHIELD.take_down()
            self.current = {}
            for kind, name, old, _ in patches:
                if old is UNSET:
                    type.__delattr__(kind, name)
                else:
                    type.__setattr__(kind, name, old)


def may_use_set(frame: FrameType, program_class: type) -> bool:
    """Return whether a frame's code builds or names a set, even one that lasts less than a step."""
    names = {*frame.f_code.co_names}
    if names & SET_MAKERS:
        return True
    for previous, each in pairwise(get_instructions(frame.f_code)):
        # `a.keys() - b` gives a set.
        is_view_operator = each.argrepr in ("-", "&", "|", "^") and names & {"keys", "items"}
        # A frozenset constant counts, except in `x in {1, 2}`, where its order cannot matter.
        is_constant = type(previous.argval) is frozenset and each.opname != "CONTAINS_OP"
        is_call = (each.opname, each.argval) == ("LOAD_GLOBAL", "set")
        if each.opname == "BUILD_SET" or is_call or is_constant or is_view_operator:
            return True
    # Look for an existing set under the names that the code uses: among its globals, and in the
    # modules and classes that it can reach.
    values: list[Any] = [frame.f_globals.get(name) for name in names]
    # A method's class is found by its name.
    values += frame.f_globals.get(frame.f_code.co_qualname.partition(".")[0]), program_class
    owners: list[object] = [value for value in values if issubclass(type(value), ModuleType)]
    owners += [base for value in values if issubclass(type(value), type) for base in value.__mro__]
    values += [vars(owner).get(name) for owner in owners for name in names]
    return any(issubclass(type(value), SETS) and len(value) > 1 for value in values)


def all_tasks(program: Any, loop: Any = None) -> set[asyncio.Task[Any]]:
    """Return the tasks in a set with a repeatable order; asyncio's order depends on addresses."""
    # The loop's own table is in order of creation.
    tasks = {task for task in program._loop.unfinished_tasks().values() if not task.done()}
    tasks.update(asyncio.tasks.all_tasks(loop))  # those that were made without `create_task`
    return tasks


def as_completed(program: object, fs: Any, **options: Any) -> Any:
    """Replace `asyncio.as_completed`, which puts `fs` into a set.

    The order of that set decides which coroutine starts first, and which of the finished tasks is
    returned first. Only the given order is tried.
    """
    if asyncio.isfuture(fs) or asyncio.iscoroutine(fs):  # asyncio reports the misuse
        return asyncio.tasks.as_completed(fs, **options)  # type: ignore[arg-type]
    futures = [*map(asyncio.ensure_future, dict.fromkeys(fs))]
    effects: Any = CURRENT.value
    if len(futures) > 1:
        effects.precision.assume(effects.name, ONE_ORDER)
    caller = sys._getframe(2)  # behind the stub's dispatcher
    if is_users(caller) and sum(future.done() for future in futures) > 1:
        text = ALREADY_DONE.format(name=effects.name, line=line_of(caller))
        warning = CodedWarning(Code.SET_ORDER, text)
        effects.precision.warnings.setdefault("order of as_completed", warning)
    return asyncio.tasks.as_completed(futures, **options)


ORDERED_FUNCTIONS: dict[str, Callable[..., Any]] = {
    "asyncio.all_tasks": all_tasks,
    "asyncio.as_completed": as_completed,
}


def reassign(objects: Objects, classes: dict[type, type]) -> None:
    """Change each object's class by the mapping `classes`, and forget the objects that are gone."""
    for address, reference in [*objects.items()]:
        if (instance := reference()) is None:
            del objects[address]
        elif (kind := classes.get(type(instance))) is not None:
            set_class(instance, kind)


def hashed_parts(members: Iterable[Any]) -> Iterator[Any]:
    """Yield a set's members, unpacking tuples and weak references, whose contents give the hash.

    None, str, int and bytes are skipped. Only the base classes' methods are used, so no user code
    runs.
    """
    for member in members:
        kind = type(member)
        if issubclass(kind, weakref.ref):
            yield from hashed_parts([weakref.ref.__call__(member)])
        elif issubclass(kind, tuple):
            yield from hashed_parts(tuple.__iter__(member))
        elif kind not in ATOMS:
            yield member


def can_be_subclassed(kind: type) -> bool:
    """Return whether a class can be patched, and its instances can be moved to a subclass.

    A class written in C may forbid changes or subclasses. Its instances can change class only if
    the garbage collector tracks them, as it does for any subclass. A metaclass with a constructor
    in C also rules a subclass out, since that constructor cannot be bypassed.
    """
    if kind.__flags__ & (IMMUTABLE_TYPE | BASE_TYPE | HAS_GC) != BASE_TYPE | HAS_GC:
        return False
    constructors = (vars(meta).get("__new__") for meta in type.mro(type(kind))[:-2])
    return not any(isinstance(each, BuiltinFunctionType) for each in constructors)


def hash_subclass_of(kind: Any) -> type:
    """Return a subclass with a constant hash, without running the class's own hooks."""
    namespace = {
        ORIGINAL_CLASS: kind,  # lets the checker find the original when it compares live objects
        "__slots__": (),  # the same layout in memory, so that an instance can change class
        "__hash__": lambda _: 0,
        "__class__": property(lambda _: kind),
        "__module__": kind.__module__,
        "__qualname__": kind.__qualname__,
    }
    # `__init_subclass__` or a metaclass could register the subclass, or demand arguments.
    hook = vars(kind).get("__init_subclass__")
    type.__setattr__(kind, "__init_subclass__", classmethod(lambda _: None))
    try:
        create: Any = ABCMeta.__new__ if isinstance(kind, ABCMeta) else type.__new__
        subclass: type = create(type(kind), kind.__name__, (kind,), namespace)
        return subclass
    finally:
        if hook is None:
            type.__delattr__(kind, "__init_subclass__")
        else:
            type.__setattr__(kind, "__init_subclass__", hook)
