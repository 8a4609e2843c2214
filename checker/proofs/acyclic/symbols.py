"""Symbolic integers and node names, for the proof that routes form no loops.

A handler runs on these symbols, `Int` and `Text`, instead of real values. Each has a concrete
value, and records the comparisons that depend on it. Z3 then finds inputs for the other branches.
Within a string, a symbolic name is a placeholder that no code mentions.

Neither class derives from int or str, since C code could then read the value unrecorded. The
checker's other class, `SymbolicInt`, would not do: it hashes to 0, so `n in {700}` would record no
comparison.
"""

from __future__ import annotations

import math
import operator
import re
import sys
from collections.abc import Callable, Collection, Iterator, MutableSequence, Sequence
from enum import Enum
from string import whitespace
from types import CodeType, FrameType
from typing import Any, NoReturn

from roamcheck.nodes.analysis.origins import Origin, location, origin_of
from roamcheck.nodes.counters.texts import is_only_shown
from roamcheck.nodes.counting import Symbolic
from roamcheck.nodes.support.per_thread import PerThread

from .answers import Obstacle

MAX_CONDITIONS = 500  # branches on one path; more come only from a loop up to a symbolic number
UNKNOWN = "\x01?\x01"  # stands for the digits of a number within a text
ORDER = {"lt": "<", "le": "<=", "gt": ">", "ge": ">="}
# Matches a name joined to a letter or digit. f"t{name}" could equal "tn07", in which `Spellings`
# would find no name.
GLUED = re.compile(r"(?:[^\W_]|\x03)\x02|\x03[^\W_]")
SPELLING = "the code reads the spelling of a node's name"


class Stop(BaseException):
    """Ends a proof attempt. A handler may catch it, so `ConcolicRun.stop` stores it too."""


class Unfollowed(Stop):
    def __init__(self, *parts: str, **named: str) -> None:
        self.obstacle = Obstacle(*parts, **named)


class Spelled(Stop):
    """The code has a literal node name, such as "n07". The proof restarts with it as a constant."""


class Spellings:
    """Finds node names in text: names like "n07", those of given graphs, and placeholders."""

    def __init__(self, literals: Sequence[str], own: Collection[str]) -> None:
        self.literals = sorted(literals)
        self.own = own
        self.mentions: dict[str, list[str]] = {}  # the results of `own_within`
        words = "|".join([r"n\d{2,}", *map(re.escape, sorted(literals, key=len, reverse=True))])
        self.pattern = re.compile(rf"((?:{words})?\x02\d+\x03|(?<![^\W_])(?:{words})(?![^\W_]))")

    def pieces(self, text: str) -> list[str]:
        """Split a text into a list that has the node names at its odd indices."""
        return ["", text, ""] if text in self.own else self.pattern.split(text)

    def own_within(self, text: str) -> list[str]:
        """Return the given graphs' node names that occur in `text`, even if they overlap."""
        if text not in self.mentions:
            self.mentions[text] = sorted(
                name
                for name in self.own
                if name in text and re.search(rf"(?<![^\W_]){re.escape(name)}(?![^\W_])", text)
            )
        return self.mentions[text]


def placeholder(index: int) -> str:
    """Return the placeholder text for node name number `index`. No user code contains it."""
    return f"\x02{index:02}\x03"


class ConcolicRun:
    """The record of one call of user code: its branch conditions, order of names and choices."""

    def __init__(
        self, spellings: Spellings, places: dict[str, Any], choices: Iterator[Any]
    ) -> None:
        self.spellings = spellings
        self.places = places  # each node name's position in sorted order
        self.is_symbolic = Int in map(type, places.values())
        self.choices = choices
        self.chosen = 0
        self.condition: dict[str, None] = {}
        self.pinned: str | None = None  # the line at which `pin` first fixed a symbol's value
        self.stop: Stop | None = None
        self.has_sets = False
        self.is_repetition = False  # whether this run repeats a symbolic run on real values
        self.needs_operands = True  # if False, the watcher only fills `trail`
        self.trail: list[tuple[CodeType, int]] = []  # the instructions of the model that have run
        # A word that may be a node's name, such as "b" in "via b". It is treated as a name only if
        # the call also compares a text like f"via {sender}".
        self.word: str | None = None
        self.compares_phrases = False
        self.mistyped: str | None = None  # where a TypeError arose, which a symbol may have caused

    def pick(self, count: int) -> int:
        if count == 1:
            return 0
        self.chosen += 1
        if (choice := next(self.choices, None)) is None:
            refuse("a handler makes too many choices, or goes through too many sets")
        return next((k for k in range(count - 1) if choice % count == k), count - 1)

    def require_known(self, text: str) -> None:
        for name in self.spellings.pieces(text)[1::2]:
            if name not in self.places:
                halt(Spelled(name, place()))
        for word in self.spellings.own_within(text):
            if word not in self.places:
                self.word = word
        if self.word and self.compares_phrases:
            halt(Spelled(self.word, place()))


RUN: Any = PerThread[ConcolicRun]()


def callers() -> Iterator[FrameType]:
    frame: FrameType | None = sys._getframe(1)
    # Stop at `Steps.guarded`: the code that started the proof may be the user's too.
    while frame is not None and frame.f_code.co_qualname != "Steps.guarded":
        yield frame
        frame = frame.f_back


def is_shown() -> bool:
    """Return whether the text being formatted is only printed, logged or raised.

    Formatting by `traceback` or a `Formatter` does not suffice, since the model may read the
    result.
    """
    return is_only_shown(f for f in callers() if origin_of(f.f_globals) is not Origin.DIAGNOSTIC)


def place() -> str:
    """Return the line of the model that is running."""
    for frame in callers() if RUN.value else ():
        if origin_of(frame.f_globals).is_checked:
            return location(frame.f_code, frame.f_lineno)
    return ""


def halt(stop: Stop) -> NoReturn:
    if (run := RUN.value) is not None:
        run.stop = run.stop or stop
    raise stop


def refuse(reason: str) -> NoReturn:
    halt(Unfollowed(reason, place()))


def note(formula: str, holds: bool) -> bool:
    condition = RUN.value.condition
    condition[formula if holds else f"(not {formula})"] = None
    if len(condition) > MAX_CONDITIONS:
        refuse("a loop runs as often as a number says")
    return holds


# ---- numbers -------------------------------------------------------------------------------------


def term(x: Any) -> str:
    if type(x) is Int:
        return x._symbol
    return f"(- {-x})" if x < 0 else str(int(x))


def concrete(x: Any) -> Any:
    return x._concrete if type(x) is Int else x


def pin(x: Any) -> Any:
    """Return a symbol's concrete value, and restrict the path to that value, which is sound."""
    if type(x) is Int:
        RUN.value.pinned = RUN.value.pinned or place()
        note(f"(= {x._symbol} {term(x._concrete)})", True)
    return concrete(x)


class Int(Symbolic):
    """A symbolic integer: an SMT-LIB term and a concrete value.

    Its attributes are private, so that `getattr(n, "value", n)` finds none.
    """

    __slots__ = ("_concrete",)
    __class__: Any = int  # for `isinstance` and `match`

    def __init__(self, symbol: str, value: int) -> None:
        self._symbol = symbol
        self._concrete = value

    def __bool__(self: Any) -> bool:
        return bool(self != 0)

    def __neg__(self: Any) -> Any:
        return 0 - self

    def __abs__(self: Any) -> Any:
        return -self if self < 0 else self

    def __deepcopy__(self, _: object = None) -> Int:
        return self

    __copy__ = __pos__ = __deepcopy__

    def __format__(self, spec: str = "") -> str:
        may_raise = spec.endswith("c")
        return format(self._concrete if is_shown() and not may_raise else pin(self), spec)

    __repr__ = __str__ = __format__

    def __getattr__(self, name: str) -> Any:
        getattr(0, name)
        return getattr(pin(self), name)


def is_integer(x: object) -> bool:
    """Return whether `x` is an `Int`, int or bool. Other subclasses may override operators."""
    return type(x) is Int or type(x) is int or type(x) is bool


def is_infinite(x: object) -> bool:
    return type(x) is float and math.isinf(x)


def comparison(function: Callable[..., Any], symbol: str) -> Callable[..., Any]:
    def compare(a: Int, b: Any) -> Any:
        if is_integer(b):
            return note(f"({symbol} {a._symbol} {term(b)})", function(a._concrete, concrete(b)))
        if is_infinite(b):
            return function(0, b)
        is_number = hasattr(b, "__float__") or isinstance(b, complex)
        return function(pin(a), b) if is_number else NotImplemented

    return compare


def calculate(word: str, a: Any, b: Any) -> Any:
    """Apply the operator `word`, such as "add". A linear result stays symbolic.

    Z3's `div` and `mod` agree with Python's only for a positive divisor.
    """
    function: Any = getattr(operator, f"__{word}__", divmod)
    symbol = {"add": "+", "sub": "-", "mul": "*", "floordiv": "div", "mod": "mod"}.get(word)
    if is_integer(a) and is_integer(b):
        if word == "and" and type(b) is int and b > 0 and not b & (b + 1):
            return a % (b + 1)
        divides = symbol in ("div", "mod")
        if divides or (symbol == "*" and type(a) is Int):
            b = pin(b)
        if symbol and (not divides or b > 0):
            return Int(f"({symbol} {term(a)} {term(b)})", function(concrete(a), concrete(b)))
    if symbol in ("+", "-") and (is_infinite(a) or is_infinite(b)):
        return function(concrete(a), concrete(b))
    if symbol == "*" and isinstance(a, MutableSequence):
        return NotImplemented  # Python then asks the list, which `*=` must change in place
    return function(pin(a), pin(b))


# ---- names ---------------------------------------------------------------------------------------


class Text:
    """A symbolic node name, or a text with names in it, such as f"expiry of {sender}".

    Which names are equal is fixed before a call, so only their order is recorded. A method ends the
    proof if its result could depend on how a name is spelled.
    """

    __slots__ = ("_raw_text",)
    __class__: Any = str

    def __init__(self, raw_text: str) -> None:
        self._raw_text = raw_text

    def __eq__(self, other: Any) -> Any:
        return compared(self) == compared(other) if is_text(other) else NotImplemented

    def __hash__(self) -> int:
        return hash(compared(self))

    def __bool__(self) -> bool:
        return bool(spelling(self))

    def __deepcopy__(self, _: object = None) -> Text:
        return self

    __copy__ = __deepcopy__

    def __format__(self, spec: str = "") -> str:
        if not is_shown():
            refuse("a node's name is put into a text by other means than + or an f-string")
        return self._raw_text

    __repr__ = __str__ = __format__

    def __add__(self, other: Any) -> Any:
        return Text(self._raw_text + raw_text(other)) if is_text(other) else NotImplemented

    def __radd__(self, other: Any) -> Any:
        return Text(other + self._raw_text) if is_text(other) else NotImplemented

    def __mod__(self, _: object) -> Text:
        return Text(UNKNOWN)

    def __getitem__(self, key: Any) -> Any:
        if type(key) is slice and key.step is None:
            ends = (end for end in (key.start, key.stop) if end is not None)
            if all(0 <= end <= len(pieces(self)[0]) for end in ends):
                return as_text(self._raw_text[key])
        refuse(SPELLING)

    def startswith(self, prefix: Any) -> bool:
        if type(prefix) is tuple:
            return any(map(self.startswith, prefix))
        return begins(pieces(self)[0], prefix)

    def endswith(self, suffix: Any) -> bool:
        if type(suffix) is not str:
            refuse(SPELLING)
        return begins(pieces(self)[-1][::-1], suffix[::-1])

    def removeprefix(self, prefix: str) -> Any:
        return as_text(self._raw_text.removeprefix(prefix)) if self.startswith(prefix) else self

    def removesuffix(self, suffix: str) -> Any:
        return as_text(self._raw_text.removesuffix(suffix)) if self.endswith(suffix) else self

    def __contains__(self, part: Any) -> bool:
        return any(part in piece for piece in pieces(self)[::2]) or len(self.split(part)) > 1

    def __getattr__(self, name: str) -> Any:
        method = getattr(self._raw_text, name)
        if name not in ("split", "rsplit", "partition", "rpartition"):
            refuse(SPELLING)

        def divide(sep: Any = None, *rest: Any, **options: Any) -> Any:
            spelling(self)
            letters = "".join(RUN.value.spellings.own)
            cuts = whitespace if sep is None else sep
            if type(cuts) is not str or any(c.isalnum() or c in letters for c in cuts):
                refuse(SPELLING)
            parts = method(sep, *rest, **options)
            return type(parts)(map(as_text, parts))

        return divide


def is_text(value: object) -> bool:
    kind = type(value)
    if kind is not str and issubclass(kind, str) and not issubclass(kind, Enum):
        refuse(f"a node's name meets a {kind.__name__}, whose operators may read its spelling")
    return isinstance(value, str)


def compared(text: Any) -> str:
    """Return a key for `==` and `hash`. Two keys are equal exactly if the real texts are."""
    found = spelling(text)
    run = RUN.value
    if found not in run.places:
        run.compares_phrases |= type(text) is Text
        run.require_known(found)
    return found


def raw_text(text: Any) -> Any:
    return text._raw_text if type(text) is Text else text


def spelling(text: Any) -> str:
    found: str = raw_text(text)
    if UNKNOWN in found:
        refuse("a text that was formatted from a number or a name is used, and not only logged")
    if type(text) is Text and GLUED.search(found):
        refuse("a node's name is joined to letters or digits; put a space or a colon between")
    return found


def pieces(text: Any) -> list[str]:
    found: list[str] = RUN.value.spellings.pieces(spelling(text))
    return found


def as_text(text: str) -> Any:
    return Text(text) if "\x02" in text or UNKNOWN in text else text


def begins(head: str, prefix: Any) -> bool:
    """Return whether a text that consists of `head` and then a node name starts with `prefix`.

    Stop the proof if the answer depends on the name's spelling.
    """
    if type(prefix) is not str or (prefix != head and prefix.startswith(head)):
        refuse(SPELLING)
    return head.startswith(prefix)


def position(name: Any) -> Any:
    """Return a name's position among all names in sorted order, or -1 for the empty text."""
    text = spelling(name)
    run = RUN.value
    if text and text not in run.places:
        run.require_known(text)
        refuse("a node's name is ordered against another kind of text, or within one")
    return run.places.get(text, -1)


def order_texts(word: str, a: Any, b: Any) -> Any:
    if not is_text(b):
        return NotImplemented
    return getattr(operator, word)(position(a), position(b))


def add_operators() -> None:
    for word, symbol in {**ORDER, "eq": "=", "ne": "distinct"}.items():
        setattr(Int, f"__{word}__", comparison(getattr(operator, word), symbol))
    arithmetic = ("add", "sub", "mul", "floordiv", "mod", "truediv", "divmod")
    for word in (*arithmetic, "lshift", "rshift", "and", "or", "xor"):
        setattr(Int, f"__{word}__", lambda a, b, w=word: calculate(w, a, b))
        setattr(Int, f"__r{word}__", lambda a, b, w=word: calculate(w, b, a))
    for word in ("hash", "index", "int", "float", "round", "invert", "trunc", "floor", "ceil"):
        setattr(Int, f"__{word}__", lambda a, *rest, w=word: getattr(pin(a), f"__{w}__")(*rest))
    for word, function in {"pow": pow, "rpow": lambda a, b, *rest: pow(b, a, *rest)}.items():
        setattr(Int, f"__{word}__", lambda *operands, f=function: f(*map(pin, operands)))
    for word in ORDER:
        setattr(Text, f"__{word}__", lambda a, b, w=word: order_texts(w, a, b))
    for word in ("len", "iter", "mul", "rmul"):
        setattr(Text, f"__{word}__", lambda *_: refuse(SPELLING))


add_operators()
