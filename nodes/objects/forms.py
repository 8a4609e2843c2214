"""Define the format in which the checker stores Python objects as immutable, comparable values.

A form consists of tuples, str, int, bytes and None. Equal forms mean equal types, values and
sharing. A form is `(root, record 0, record 1, ...)`. Objects refer to each other by record number,
so a long linked list is not deeply nested. The root, and each part of a record, is one of these
terms:

    None, a str, an int or bytes            itself
    (BOOL, 0 or 1), (FLOAT, eight bytes)
    (TUPLE, terms)
    (LINK, number)                          the object that this record describes
    (REFERENCE, name)                       a class, function or constant; see `References`
    (ENUM, class name, member name or flags)
    a record                                an object without identity

A record is `(style, class name, content, attribute names, attribute values)`. The content is the
state of the built-in base class, such as a list's items. The name of a slot starts with a dot.
If the object's `__dict__` is itself shared, it is the single attribute `OWN_DICT`.
"""

from __future__ import annotations

import marshal
from collections.abc import Iterable, Iterator
from hashlib import blake2b
from struct import Struct
from types import NoneType
from typing import Any

type Form = tuple[Any, ...]
type Record = tuple[Any, ...]
type Term = Any

ATOMS = frozenset({NoneType, str, int, bytes})
# The tags of terms.
BOOL = "bool"
FLOAT = "float"
TUPLE = "()"
LINK = "@"
REFERENCE = "ref"
ENUM = "enum"
# The styles of records.
OBJECT = "object"  # only attributes
SEQUENCE = "seq"  # the content is the maximum length, then the items
MAPPING = "map"  # the content is the default factory, then keys and values in turn
SET = "set"
NATIVE = "native"  # another type written in C
OPAQUE = "opaque"  # can be compared but not rebuilt, such as a generator
RECORD_LENGTH = 5
OWN_DICT = ".__dict__"
DOUBLE = Struct(">d")


class UnsupportedState(Exception):
    """An object cannot be frozen or rebuilt. `path` leads to it from the root, as in `.x['z']`."""

    def __init__(self, reason: str, path: str = "") -> None:
        super().__init__(reason)
        self.path = path


def form_bytes(form: Term) -> bytes:
    """Return a form as bytes. Two forms have the same bytes only if they are equal."""
    return marshal.dumps(form, 2)  # later marshal formats vary with refcounts and interning


def digest(form: Term) -> str:
    """Return a 128-bit hash in hexadecimal."""
    return blake2b(form_bytes(form), digest_size=16).hexdigest()


def subterms(terms: Iterable[Term]) -> Iterator[Term]:
    """Yield the tagged terms in `terms` at any depth, without following links."""
    queue = [*terms]
    for term in queue:  # the queue grows during the loop
        if type(term) is tuple:
            yield term
            if term[0] == TUPLE:
                queue += term[1]
            elif len(term) == RECORD_LENGTH:
                queue += term[2] + term[4]  # the content and the attribute values


def links(term: Term) -> list[int]:
    """Return the numbers of the records to which a term refers directly."""
    return [part[1] for part in subterms([term]) if part[0] == LINK]


def referenced_names(form: Form) -> set[str]:
    """Return the names of code and constants that are needed to rebuild objects from a form."""
    return {term[1] for term in subterms(form) if term[0] not in (BOOL, FLOAT, TUPLE, LINK)}
