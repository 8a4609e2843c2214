"""Replace the counters in a network's initial nodes by symbolic numbers, if they are still ints.

A user declares an ever-growing number, such as a sequence number, with `counter(...)`. During a
check, that call returns a symbolic `Number`, which lets the search end. But immutable nodes and
field defaults are built earlier, when the call returns a plain int. This module reads the source to
find the field that each early call filled, and *marks* the int there: replaces it by a Number.

Picking the wrong field is safe. A Number can stand for any int, and a missed counter only keeps the
search from ending.
"""

from __future__ import annotations

import ast
import sys
from dataclasses import replace
from functools import lru_cache
from types import CodeType
from typing import Any

from roamcheck.model.network import Network
from roamcheck.nodes.analysis.set_usage import called_name, syntax_at
from roamcheck.nodes.class_node import Blueprint
from roamcheck.nodes.counters.ledger import Ledger, counting
from roamcheck.nodes.counters.rewriting import Rewriter
from roamcheck.nodes.counting import COUNTER_FIELDS, COUNTING, EARLY_CALLS, counter
from roamcheck.nodes.support.inspection import is_dataclass_type
from roamcheck.nodes.values.identity import attributes

# Maps the name or position of a constructor's argument to the family (group) of its counter.
Families = dict[str | int, str]


def marked_network(network: Network) -> Network:
    """Return the network with Numbers in its initial nodes, or itself if there is none to mark."""
    nodes = Marking(lambda number: number).rewrite(network.nodes)
    return network if nodes is network.nodes else replace(network, nodes=nodes)


def has_early_counters(network: Network) -> bool:
    with counting(Ledger()):
        return marked_network(network) is not network


class Marking(Rewriter):
    def rewrite_object(self, value: Any) -> Any:
        value = super().rewrite_object(value)
        kind: Any = type(value)
        if kind is Blueprint:
            families = marked_arguments(value.kind)
            args = dict(enumerate(value.args))
            if marks(args | value.kwargs, families):
                args |= marks(args, families)
                keywords = value.kwargs | marks(value.kwargs, families)
                return Blueprint(value.kind, (*args.values(),), keywords)
        elif issubclass(kind, tuple) and hasattr(kind, "_fields"):
            if changes := marks(value._asdict(), marked_fields(kind)):
                return value._replace(**changes)
        elif is_dataclass_type(kind):
            stored = attributes(value)
            if changes := marks(stored, marked_fields(kind)):
                value = object.__new__(kind)
                for name, part in (stored | changes).items():
                    object.__setattr__(value, name, part)
        return value


def marks(values: dict[Any, Any], families: Families) -> dict[Any, Any]:
    ledger = COUNTING.value
    assert ledger is not None
    keys = (key for key in families if type(values.get(key)) is int)
    return {key: ledger.new_number(families[key], values[key]) for key in keys}


def marked_fields(kind: type) -> Families:
    families: Families = {}
    for base in reversed(kind.__mro__):
        families |= vars(base).get(COUNTER_FIELDS, {})
    by_code = {code: family for (_, code, _), family in EARLY_CALLS.items()}
    by_code[counter.__code__] = ""
    for name, field in getattr(kind, "__dataclass_fields__", {}).items():
        if (code := getattr(field.default_factory, "__code__", None)) in by_code:
            families[name] = by_code[code]
    names: dict[Any, str] = dict(enumerate(getattr(kind, "__match_args__", ())))
    return families | {names.get(key, key): of for key, of in marked_arguments(kind).items()}


def marked_arguments(kind: type) -> Families:
    """Return the constructor arguments that get a `counter(...)` in the class's own source file."""
    own_file = getattr(sys.modules.get(kind.__module__), "__file__", None)
    families: Families = {}
    for (file, code, offset), family in EARLY_CALLS.items():
        if file == own_file and (use := argument_at(code, offset)) and use[0] == kind.__name__:
            families[use[1]] = family
    return families


@lru_cache(256)
def argument_at(code: CodeType, offset: int) -> tuple[str, str | int] | None:
    """Return which function receives the result of the call at `offset`, and as which argument.

    For `Peer(seq=counter(0))`, that is ("Peer", "seq"). A positional argument gives its index.
    """
    for node, parents in syntax_at(code, offset):
        match parent := parents[node]:
            case ast.keyword(str(name)):
                return called_name(parents[parent]), name
            case ast.Call(args=arguments) if isinstance(node, ast.expr) and node in arguments:
                return called_name(parent), arguments.index(node)
    return None
