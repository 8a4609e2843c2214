"""The questions of a network, as properties over its slots.

A question is a plain function.  Its parameters name the nodes that it looks at; `net` is all of
them; one that names no node and is annotated with a class stands for each node of that class.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from dis import get_instructions
from functools import lru_cache, partial
from inspect import Parameter, signature, unwrap
from itertools import product
from types import CodeType
from typing import Any

from roamcheck.model.interface import Predicate, Property, PropertyKind
from roamcheck.model.network import Net
from roamcheck.spec.errors import (
    ModelError,
)
from roamcheck.spec.violation import Violation

from .channels import in_words
from .steps import NetworkCompiler

Ask = Callable[..., bool | str | None]
ANSWERS = (bool, str)
BEYOND = Violation("beyond the bound")
OTHER_CLASS = Violation("the nodes have other classes in this execution")
NO_MATCH = "it matches no nodes; each class parameter needs a different node of its class"
KINDS = {
    "always": PropertyKind.EVERY_STATE,
    "at_rest": PropertyKind.QUIESCENT,
    "at_last": PropertyKind.EVENTUALLY_ALWAYS,
    "sometimes": PropertyKind.REACHABILITY,
}


def questions(closing: NetworkCompiler) -> Iterator[Property]:
    """All that the network asks, each under a name of its own.  Raises ModelError."""
    names: Counter[str] = Counter()
    for of in asked(closing):
        names[of.name] += 1
        times = names[of.name]
        yield of if times == 1 else replace(of, name=f"{of.name} ({times})")


def asked(closing: NetworkCompiler) -> Iterator[Property]:
    """Kind by kind."""
    net = closing.net
    for kind, scope in KINDS.items():
        for ask in getattr(net, kind):
            yield make_property(closing, title(ask), scope, ask)
    for first, then in net.leads_to:
        name = f"{title(first)} leads to {title(then)}"
        yield make_property(closing, name, PropertyKind.LEADS_TO, first, then)
    if net.rests:
        yield Property("rests", PropertyKind.TERMINATION, ())


def make_property(closing: NetworkCompiler, name: str, scope: PropertyKind, *asks: Ask) -> Property:
    """Return a property with one predicate per function and choice of nodes."""
    predicates = tuple(instantiate(closing, scope, *asks))
    return Property(name, scope, predicates, vacuity_note=None if predicates else NO_MATCH)


def within(closing: NetworkCompiler) -> tuple[Predicate, ...]:
    """Where to look no further."""
    ask = closing.net.within
    if ask is None:
        return ()
    return tuple(instantiate(closing, None, ask))


def title(ask: Any) -> str:
    """How a question is called: by its function, and the values that it was given."""
    given = ", ".join(f"{name}={value}" for name, value in getattr(ask, "keywords", {}).items())
    function = getattr(ask, "func", ask)
    if not callable(ask) or not hasattr(function, "__name__"):
        raise ModelError(
            f"{ask!r} is no question: a function that answers True, False or what is wrong"
        )
    return str(function.__name__) + (f"({given})" if given else "")


def parameters(ask: Ask) -> dict[str, type | None]:
    """Those that are to be filled, and of which class they are, if they say so."""
    name = title(ask)
    try:
        found = signature(ask, eval_str=True).parameters.values()
    except NameError as error:
        raise ModelError(f"{name}: an annotation cannot be read: {error}") from None
    return {p.name: class_of(p.annotation) for p in found if p.default is p.empty}


def class_of(annotation: Any) -> type | None:
    """The class that nodes are told apart by."""
    protocol = getattr(annotation, "_is_protocol", False)  # which says nothing of a value
    every = protocol or annotation in (Parameter.empty, Any, object)
    return annotation if isinstance(annotation, type) and not every else None


def nodes_of_class(closing: NetworkCompiler, kind: type) -> list[str]:
    """Return the nodes that have this class in at least one initial state."""
    return [v for v in closing.nodes if any(isinstance(nodes[v], kind) for nodes in closing.first)]


def class_parameters(closing: NetworkCompiler, *asks: Ask) -> list[tuple[str, type]]:
    """Return the parameters that name no node, with their classes. Raises ModelError."""
    params = []
    for ask in asks:
        for name, kind in parameters(ask).items():
            node = closing.nodes.get(name)
            if node is not None and kind is not None and name not in nodes_of_class(closing, kind):
                what = f"{name} is a node, a {type(node).__name__} and no {kind.__name__}"
                raise ModelError(f"{title(ask)}: {what}: call the parameter otherwise")
            if name == "net" or node is not None:
                continue
            if kind is None:
                there = ", ".join(closing.nodes)
                raise ModelError(f"{title(ask)}: there is no node {name!r}, only {there} and `net`")
            if not nodes_of_class(closing, kind):
                raise ModelError(f"{title(ask)}: no node is a {kind.__name__}")
            params.append((name, kind))
    return params


def instantiate(
    closing: NetworkCompiler, scope: PropertyKind | None, *asks: Ask
) -> Iterator[Predicate]:
    """Yield each function's predicate for every assignment of distinct nodes to class parameters.

    An assignment applies only to executions in which its nodes have those classes.
    """
    params = class_parameters(closing, *asks)
    candidates = {name: nodes_of_class(closing, kind) for name, kind in params}
    for names in product(*candidates.values()):
        chosen = dict(zip(candidates, names, strict=True))
        classes = [(chosen[name], kind) for name, kind in params]
        fits = [all(isinstance(nodes[v], kind) for v, kind in classes) for nodes in closing.first]
        if len(set(names)) < len(names) or not any(fits):
            continue
        for index, ask in enumerate(asks):
            result = predicate(closing, ask, chosen, scope)
            if not all(fits):
                is_premise = scope is PropertyKind.LEADS_TO and index == 0
                slots = [(closing.slot[node], kind) for node, kind in classes]
                result = guard_by_class(result, slots, OTHER_CLASS if is_premise else None)
            yield result


def guard_by_class(
    inner: Predicate, classes: Sequence[tuple[int, type]], otherwise: Violation | None
) -> Predicate:
    """Return a predicate that evaluates `inner` only where these slots hold these classes."""
    extra = tuple(dict.fromkeys(slot for slot, _ in classes if slot not in inner.reads))
    reads = (*inner.reads, *extra)

    def check(values: tuple[Any, ...]) -> Violation | None:
        if not all(isinstance(values[reads.index(slot)].node, kind) for slot, kind in classes):
            return otherwise
        return inner.check(values[: len(inner.reads)] if extra else values)

    return replace(inner, reads=reads, check=check)


def narrow(closing: NetworkCompiler) -> Iterator[tuple[str, str]]:
    """Questions that name some nodes of a class, and what to say in case each is meant."""
    net = closing.net
    pairs = [ask for pair in net.leads_to for ask in pair]
    for ask in dict.fromkeys([*(ask for kind in KINDS for ask in getattr(net, kind)), *pairs]):
        given = {name: kind for name, kind in parameters(ask).items() if name in closing.nodes}
        for kind in dict.fromkeys(kind for kind in given.values() if kind is not None):
            of_kind = set(nodes_of_class(closing, kind))
            if of_kind - given.keys():
                here = " and ".join(name for name in given if name in of_kind)
                yield title(ask), f"asked of {here} alone, and not of each {kind.__name__}"


def predicate(
    closing: NetworkCompiler, ask: Ask, chosen: dict[str, str], scope: PropertyKind | None
) -> Predicate:
    """The question of these nodes; without a scope it is a bound."""
    looks = {name: chosen.get(name, name) for name in parameters(ask)}
    if "net" in looks:
        every = tuple(range(len(closing.names)))
        return Predicate(every, partial(of_all, closing, ask, looks, scope), reads_lazily=True)
    reads = tuple(closing.slot[node] for node in looks.values())
    return Predicate(reads, partial(of_some, ask, looks, scope))


def of_some(
    ask: Ask, looks: dict[str, str], scope: PropertyKind | None, values: tuple[Any, ...]
) -> Violation | None:
    """Ask about the nodes that are named."""
    nodes = {name: place.node for name, place in zip(looks, values, strict=True)}
    return judged(ask, nodes, looks, scope)


def of_all(
    closing: NetworkCompiler,
    ask: Ask,
    looks: dict[str, str],
    scope: PropertyKind | None,
    values: tuple[Any, ...],
) -> Violation | None:
    """Ask about the whole network."""
    net = Seen.of(closing, values)
    given = {name: net if name == "net" else net.nodes[node] for name, node in looks.items()}
    return judged(ask, given, looks, scope)


def judged(
    ask: Ask, given: dict[str, Any], looks: dict[str, str], scope: PropertyKind | None
) -> Violation | None:
    """What the question answers; of what is wanted, that it is there."""
    try:
        said = ask(**given)
    except AssertionError as error:
        if scope is None:  # in a state constraint, a failed assertion must not prune silently
            raise
        said = str(error).strip().partition("\n")[0]
    if not isinstance(said, ANSWERS):
        code = getattr(unwrap(getattr(ask, "func", ask)), "__code__", None)
        if said is not None or scope is None or code is None or not has_assert(code):
            raise ModelError(
                f"{title(ask)} returned {said!r}; a property must return True, False or a text"
                " that describes the violation, or use assert"
            )
        said = True
    if scope is PropertyKind.REACHABILITY:
        return Violation(meaning(ask)) if said is True else None
    if said is True:
        return None
    if scope is None:
        return BEYOND
    shown = [(looks[name], in_words(node)) for name, node in given.items() if name != "net"]
    return Violation(said or meaning(ask), tuple(shown))


@lru_cache(256)
def has_assert(code: CodeType) -> bool:
    """Return whether a function can raise AssertionError itself; `python -O` removes asserts."""
    return any(
        instruction.opname == "LOAD_ASSERTION_ERROR" or "AssertionError" in instruction.argrepr
        for instruction in get_instructions(code)
        if instruction.opname != "LOAD_CONST"
    )


def meaning(ask: Any) -> str:
    """What a question asks, in its author's words."""
    function = getattr(ask, "func", ask)
    says = function.__doc__ or function.__name__.replace("_", " ")
    return str(says).strip().splitlines()[0]


class Seen(Net):
    """The whole network, as a question sees it: what it does not look at is not worked out."""

    __slots__ = ("closing", "values")
    closing: NetworkCompiler
    values: Sequence[Any]

    @classmethod
    def of(cls, closing: NetworkCompiler, values: Sequence[Any]) -> Seen:
        """In a state."""
        net = object.__new__(cls)
        object.__setattr__(net, "closing", closing)
        object.__setattr__(net, "values", values)
        return net

    def __getattr__(self, name: str) -> Any:
        """What is not there yet, when it is first looked at."""
        if name not in PARTS:
            raise AttributeError(f"{name!r}: a question sees {', '.join(PARTS)} of the network")
        object.__setattr__(self, name, found := PARTS[name](self.closing, self.values))
        return found


def nodes(closing: NetworkCompiler, values: Sequence[Any]) -> dict[str, Any]:
    """By name."""
    return {name: values[slot].node for slot, name in enumerate(closing.nodes)}


def links(closing: NetworkCompiler, values: Sequence[Any]) -> frozenset[tuple[str, str]]:
    """That are up, as the first of the two sees it."""
    places = [(name, values[slot]) for slot, name in enumerate(closing.nodes)]
    return frozenset(
        (name, other) for name, place in places for other in place.links if name != other
    )


def down(closing: NetworkCompiler, values: Sequence[Any]) -> frozenset[str]:
    """Who has crashed."""
    return frozenset(name for slot, name in enumerate(closing.nodes) if not values[slot].up)


def under_way(closing: NetworkCompiler, values: Sequence[Any]) -> tuple[tuple[str, str, Any], ...]:
    """What has been sent and has not arrived."""
    closing.observe_channels()
    return tuple((*way, word) for way in closing.channels for word in values[closing.slot[way]])


PARTS = {of.__name__: of for of in (nodes, links, down, under_way)}
