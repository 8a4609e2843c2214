"""Hash a state as earlier releases did, so that a replay can be compared with their traces."""

from __future__ import annotations

import re
from dataclasses import fields, is_dataclass, replace
from functools import partial
from typing import Any

from roamcheck.checker.counterexamples.traces.stored.network_format import (
    KnownTexts,
    portable_digest,
    portable_text,
    short_hash,
)
from roamcheck.model.classes.merging import MergedSnapshot
from roamcheck.model.classes.packets import FrozenPacket
from roamcheck.model.classes.table import freeze_node
from roamcheck.model.compiler.layout import without_origin
from roamcheck.model.interface import State
from roamcheck.model.support.text import digest_text
from roamcheck.nodes.objects.forms import NATIVE, RECORD_LENGTH, Term, digest, subterms
from roamcheck.nodes.snapshot import Digested
from roamcheck.nodes.values.added_fields import UNHASHED, unhashed_names
from roamcheck.nodes.values.identity import canonical

INNERMOST_HIDDEN = re.compile(b"\4[^\4\5]*\5")  # the marks of `identity.HIDDEN`


def unsorted_portable_digest(state: State) -> str:
    """Return `portable_digest` as releases up to 0.5 computed it, without sorting classes."""

    def unsorted(value: Digested) -> str:
        if not isinstance(value, MergedSnapshot):
            return value.portable_digest()
        node = value.variants[0]
        summarizer = node.summarizer()
        summarizer.sorts_classes = False
        return repr((summarizer.summary(), node.timers, value.has_failed))

    return portable_digest(state, KnownTexts(partial(portable_text, digested_text=unsorted)))


def lacks_released_digest(value: Any) -> bool:
    """Return whether a replay cannot reproduce the digest that releases up to 0.4 gave `value`.

    Those releases hashed the private fields of some objects in nodes, such as sockets.
    """
    if isinstance(value, Digested):
        return isinstance(value, MergedSnapshot) and not value.portable_summary[1]
    if is_dataclass(type(value)):
        value = tuple(getattr(value, each.name, None) for each in fields(value))
    return isinstance(value, tuple) and any(map(lacks_released_digest, value))


def has_unhashed_fields(value: Any) -> bool:
    """Return whether `value` contains an instance of a class with `UNHASHED` fields."""
    if isinstance(value, Digested) and (frozen := value.frozen()):
        form, references = frozen
        names = {term[1] for term in subterms(form) if len(term) == RECORD_LENGTH}
        return any(unhashed_names(references.resolve(name)) for name in names)
    if is_dataclass(type(value)):
        if unhashed_names(type(value)):
            return True
        value = tuple(getattr(value, each.name, None) for each in fields(value))
    return isinstance(value, tuple) and any(map(has_unhashed_fields, value))


def without_unhashed(value: Any) -> Any:
    """Return a message or a queue as older releases had it, with its `UNHASHED` fields empty."""
    if type(value) is tuple:
        return tuple(map(without_unhashed, value))
    changes = {}
    for item in fields(value) if is_dataclass(type(value)) else ():
        part = getattr(value, item.name, None)
        former = item.default if item.metadata == UNHASHED else without_unhashed(part)
        if former is not part and former != part:
            changes[item.name] = former
    return replace(value, **changes) if changes else value


def former_digests(state: State) -> tuple[str, str]:
    """Return `exact_digest` and `state_digest` as release 0.2 computed them.

    It missed some state, such as a datetime's fold, and that an array is read-only.
    """
    state = without_origin(state)
    encoding = former_canonical(state)

    def text(value: Any) -> str:
        nonlocal encoding
        if not isinstance(value, Digested):
            return digest_text(value, text)
        former = former_digest(value)
        encoding = encoding.replace(value.digest.encode(), former.encode())
        return former

    stored = short_hash(text(state).encode())
    return short_hash(encoding), stored


def former_canonical(value: Any) -> bytes:
    """Return `canonical` as release 0.2 computed it, without hidden state."""
    encoding = canonical(value)
    while INNERMOST_HIDDEN.search(encoding):
        encoding = INNERMOST_HIDDEN.sub(b"", encoding)
    return encoding


def former_digest(value: Digested) -> str:
    """Return the digest that release 0.2 gave a node or a message."""
    if isinstance(value, FrozenPacket):
        return digest(former_form(value.form))
    if not isinstance(value, MergedSnapshot):
        return value.digest
    node = value.variants[0]
    form = node.form
    if former_form(form) == form:
        return value.digest
    if value.is_merged:
        form = freeze_node(node.definition, node.restore(), unordered=True).form
    return digest((former_form(form), node.context)) + "!" * value.has_failed


def former_form(term: Term) -> Term:
    """Return a form as release 0.2 would have built it: with no NumPy array marked as read-only."""
    if type(term) is not tuple:
        return term
    match term:
        case ("native", name, (("ref", str(maker)), ("()", parts), _, *rest), *attributes):
            if maker.endswith(":read_only_array"):
                term = NATIVE, name, (*parts, *rest), *attributes
    return tuple(map(former_form, term))
