"""Split a node's state or a message into its shape, integers and node names, and rebuild it.

For example, `{"n07": (4, True)}` has the shape "a dict from name 0 to an integer and True". The
proof that routes form no loops treats each shape separately. A protocol has few shapes, so the user
need declare no types. A shape also shows invariants such as "the next hop is in the table".
"""

from __future__ import annotations

import sys
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from enum import Enum
from logging import Logger
from types import FrameType, FunctionType, MemberDescriptorType, NoneType
from typing import Any, NamedTuple, NoReturn

from roamcheck.nodes.class_node import Node
from roamcheck.nodes.objects.class_layout import is_native
from roamcheck.nodes.outcomes import Later
from roamcheck.nodes.sends import IN_RANGE
from roamcheck.nodes.values.identity import attributes
from roamcheck.nodes.values.set_slots import plain_iterator

from .symbols import RUN, Int, Spellings, Text, as_text, pin, refuse, spelling

Shape = Any  # nested tuples
Path = tuple[Any, ...]
SETS = (set, frozenset)
INTEGER = ("int", None, None)


def overrides_send(broadcast: FrameType) -> bool:
    """Return whether the node in this `Node.broadcast` frame has its own `send` method."""
    return getattr(broadcast.f_locals["self"].send, "__func__", None) is not Node.send


class Everyone:
    """A placeholder for a list of all nodes. Only `broadcast` may use it.

    `==` stops the proof, since two such lists may differ. Each list needs its own instance, because
    tuples skip `==` for identical items.
    """

    def __init__(self, kind: type) -> None:
        self.kind = kind

    @staticmethod
    def refuse(*_: object) -> NoReturn:
        refuse("the code uses the list of all nodes for more than a broadcast")

    def __iter__(self) -> Iterator[str]:
        caller = sys._getframe(1)
        if caller.f_code is not Node.broadcast.__code__:
            Everyone.refuse()
        if overrides_send(caller):
            refuse("a broadcast to all nodes calls the node's own `send` for each of them")
        return iter([IN_RANGE])

    def __getattribute__(self, name: str) -> Any:
        if not sys._getframe(1).f_globals["__name__"].startswith("roamcheck."):
            Everyone.refuse()
        return object.__getattribute__(self, name)

    def __repr__(self) -> str:
        return Everyone.refuse() if RUN.value else "<all nodes>"

    __len__ = __contains__ = __getitem__ = __eq__ = __hash__ = refuse
    __lt__ = __le__ = __gt__ = __ge__ = refuse


class AllNames(str):
    """A dummy name that stands for all nodes.

    When a step is rerun on real values, `Everyone` becomes a list with only this name.
    """

    __slots__ = ()


def is_all_names(value: Any) -> bool:
    if type(value) not in (list, tuple, *SETS) or len(value) != 1:
        return False
    return type(next(plain_iterator(value)) if type(value) in SETS else value[0]) is AllNames


UNIQUE = (bool, NoneType, Enum, type, Logger, Later, Everyone)


class Named(NamedTuple):
    """A dict key that is a node's name, as part of the path to an integer."""

    name: str


class Parts(NamedTuple):
    shape: Shape
    integers: list[Any]
    paths: list[Path]  # where each integer is stored
    names: list[str]  # the shape refers to node names by their index here


def is_mutable(kind: Any) -> bool:
    if issubclass(kind, (tuple, frozenset, frozendict, int, float, str, bytes, range)):
        return False
    return not is_frozen(kind)


def is_frozen(kind: type) -> bool:
    options = getattr(kind, "__dataclass_params__", None)
    return bool(options and options.frozen and options.eq)


class Shapes:
    """Splits and rebuilds values. `shared` holds the model's global objects, by `id`."""

    def __init__(self, spellings: Spellings, shared: Mapping[int, Any]) -> None:
        self.spellings = spellings
        self.shared = shared
        self.kept: dict[int, Any] = {}
        self.has_frozen_nodes = False  # immutable nodes, whose messages are not copied
        self.aliased: set[type] = set()  # classes of which one object may be in two places
        self.slots: dict[type, dict[str, Any]] = {}

    def is_unique(self, value: Any) -> bool:
        """Return whether a shape refers to `value` itself, instead of splitting it into parts.

        Run-time checks forbid changing such a value.
        """
        kind = type(value)
        return issubclass(kind, UNIQUE) or (id(value) in self.shared and is_mutable(kind))

    def keeps_address(self, value: Any) -> bool:
        """Return whether `is` gives the same answer for `value` as in a real run.

        That is not so for a global list, which a real network copies when it is sent.
        """
        kind: Any = type(value)
        if kind is Everyone:
            return False
        return issubclass(kind, UNIQUE) or (self.is_unique(value) and kind.__eq__ is object.__eq__)

    def split(self, root: Any, first: Iterable[str] = ()) -> Parts:
        splitter = Splitter(self, first)
        shape = splitter.walk(root, ())
        # Sets are unordered, so walk them last, when the ordered parts have numbered the names.
        sets = tuple(splitter.members(each) for each in splitter.sets)
        return Parts((shape, sets), splitter.integers, splitter.paths, [*splitter.names])

    def join(
        self,
        shape: Shape,
        integers: Iterable[Any],
        names: Sequence[str],
        is_symbolic: bool = False,
    ) -> Any:
        numbers = iter(integers)

        def build(each: Shape) -> Any:
            tag, kind, parts = each
            if tag == "int":
                return next(numbers)
            if tag == "value":
                return parts
            if tag == "unique":
                return self.kept[parts]
            if tag == "text":
                text = "".join([names[p] if type(p) is int else p for p in parts])
                return as_text(text) if is_symbolic else text
            if tag == "tuple":
                return tuple.__new__(kind, [*map(build, parts)])
            if tag == "list":
                return kind[0]([*map(build, parts)], *kind[1:])
            if tag == "set":
                return kind([*map(build, shape[1][parts])])
            if tag == "map":
                return kind[0](*map(build, kind[1:]), {build(k): build(v) for k, v in parts})
            if tag == "everyone":
                is_real = RUN.value is not None and RUN.value.is_repetition
                return kind([AllNames(IN_RANGE)]) if is_real else Everyone(kind)
            return self.fill(object.__new__(kind), {key: build(part) for key, part in parts})

        return build(shape[0])

    def fill(self, made: object, stored: Mapping[str, Any]) -> object:
        """Set the `stored` attributes on `made` and return it, bypassing the user's descriptors."""
        kind = type(made)
        if kind not in self.slots:
            members = (item for base in reversed(kind.__mro__) for item in vars(base).items())
            self.slots[kind] = {k: v for k, v in members if type(v) is MemberDescriptorType}
        slots = self.slots[kind]
        for key, part in stored.items():
            if key in slots:
                slots[key].__set__(made, part)
            else:
                vars(made)[key] = part
        return made

    def mutable_parts(self, value: Any) -> list[Any]:
        """Return the mutable objects in `value`, in one order for all values of a shape."""
        splitter = Splitter(self, ())
        splitter.walk(value, ())
        return [*splitter.seen.values()]

    def copy(self, value: Any, is_symbolic: bool = False) -> Any:
        try:
            shape, integers, _, names = self.split(value)
            return self.join(shape, integers, names, is_symbolic)
        except MemoryError:
            raise
        except Exception as error:  # hide it from the handler, since a real run may not raise
            refuse(f"copying a {type(value).__name__} raises {type(error).__name__} in the prover")


class Splitter:
    def __init__(self, shapes: Shapes, first: Iterable[str]) -> None:
        self.shapes = shapes
        self.names = {name: k for k, name in enumerate(dict.fromkeys(first))}
        self.integers: list[Any] = []
        self.paths: list[Path] = []
        self.sets: list[Any] = []
        self.seen: dict[int, Any] = {}  # the mutable parts, by address
        self.frozen: set[int] = set()  # the addresses of the immutable parts

    def members(self, members: Any) -> Shape:
        items = [*plain_iterator(members)]
        if len(items) > 1:
            items.sort(key=self.outline)
        return tuple(sorted([self.walk(item, None) for item in items], key=repr))

    def outline(self, member: Any) -> str:
        """Return a sort key for a set's member, so that equal sets usually get the same shape.

        Any order would be sound.
        """
        if type(member) is Text or type(member) is str:
            pieces = self.shapes.spellings.pieces(spelling(member))
            return repr((pieces[::2], [self.names.get(name) for name in pieces[1::2]]))
        return repr(self.shapes.split(member, self.names).shape)

    def walk(self, value: Any, path: Path | None) -> Shape:
        """Return the shape of `value`, and collect its integers and names.

        `path` is None inside a dict key or a set, where integers stay part of the shape.
        """
        kind = type(value)
        if kind is int or kind is Int:
            if path is None:
                return "value", int, pin(value)
            self.integers.append(value)
            self.paths.append(path)
            return INTEGER
        if kind is str or kind is Text:
            pieces: list[Any] = self.shapes.spellings.pieces(spelling(value))
            if len(pieces) == 1:
                return "value", str, pieces[0]
            pieces[1::2] = [self.names.setdefault(name, len(self.names)) for name in pieces[1::2]]
            return "text", None, tuple(pieces)
        if kind in (bool, NoneType, bytes, float, range) and repr(value) != "nan":
            return "value", repr(value), value  # the text tells True from 1.0
        if kind is Everyone or is_all_names(value):
            return "everyone", value.kind if kind is Everyone else kind, None
        if self.shapes.is_unique(value):
            self.shapes.kept[id(value)] = value
            return "unique", None, id(value)
        if is_mutable(kind):
            if id(value) in self.seen:
                refuse(f"two parts of a node or a message share one {kind.__name__}")
            self.seen[id(value)] = value
        elif id(value) in self.frozen or id(value) in self.shapes.shared:
            self.shapes.aliased.add(kind)
        else:
            self.frozen.add(id(value))
        return self.walk_parts(value, path)

    def walk_parts(self, value: Any, path: Path | None) -> Shape:
        kind: Any = type(value)

        def below(key: Any, part: Any) -> Shape:
            return self.walk(part, None if path is None else (*path, key))

        if kind in SETS:
            self.sets.append(value)
            return "set", kind, len(self.sets) - 1
        extras = getattr(value, "__dict__", {})
        if issubclass(kind, tuple) and not extras:
            return "tuple", kind, tuple([below(*each) for each in enumerate(tuple.__iter__(value))])
        if kind is list or kind is deque:
            maker: Any = (kind, value.maxlen) if kind is deque else (kind,)
            return "list", maker, tuple([below(*each) for each in enumerate(value)])
        if kind in (dict, frozendict, defaultdict, OrderedDict, Counter) and not extras:
            maker = (kind, below("", value.default_factory)) if kind is defaultdict else (kind,)
            rows = []
            for key, part in value.items():
                walked = self.walk(key, None)
                rows.append(
                    (walked, below(Named(spelling(key)) if walked[0] == "text" else walked, part))
                )
            return "map", maker, tuple(rows)
        if kind in (object, FunctionType) or any(map(is_native, kind.__mro__[:-1])):
            refuse(f"a node or a message holds a value of type {kind.__name__}")
        if (
            self.shapes.has_frozen_nodes
            and kind.__eq__ is object.__eq__
            and Node not in kind.__mro__
        ):
            refuse(f"a {kind.__name__} compares by its address, which nodes may share")
        stored = attributes(value)
        if not extras.keys() <= stored.keys():
            refuse(f"{kind.__name__} has a cached property")
        return "object", kind, tuple([(key, below(key, part)) for key, part in stored.items()])


def sort_key(member: Any) -> str:
    """Return a sort key for a set's member that does not depend on how nodes are named.

    An index then picks the same member with symbolic names as with real ones.
    """
    run = RUN.value
    if type(member) is Text or type(member) is str:  # the common case, as for timers
        pieces = run.spellings.pieces(spelling(member))
        names = [*run.places]
        return repr([names.index(each) if each in run.places else each for each in pieces])
    shape, integers, _, names = Shapes(run.spellings, {}).split(member, run.places)
    return repr((shape, [*map(pin, integers)], names[len(run.places) :]))


def in_fixed_order(members: Any) -> list[Any]:
    RUN.value.has_sets = True
    return sorted(plain_iterator(members), key=sort_key)


def any_order(members: Any) -> list[Any]:
    rest = in_fixed_order(members)
    return [rest.pop(RUN.value.pick(len(rest))) for _ in range(len(rest))]
