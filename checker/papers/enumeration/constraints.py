"""Translate the `--where` expressions that filter generated scenarios into Z3 constraints.

An example is "two migrations concurrent and the moving broker has a child". Phrases are combined
with `not`, `and` and `or`, in decreasing precedence, and grouped with parentheses. The parser uses
recursive descent: each `_parse_*` function returns a constraint and the unparsed rest of its input.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import partial
from itertools import combinations

import z3

from roamcheck.nodes.errors import UsageError

from . import space
from .space import (
    CLIENT_MOVE,
    DURABLE,
    JOIN,
    LINK_DOWN,
    LINK_UP,
    MERGE,
    MIGRATE,
    NONE,
    PUBLISHER_MOVE,
    SUBSCRIBE,
    UNSUBSCRIBE,
    VOLATILE,
    Action,
)
lazy from .generator import ScenarioEncoding

Constraint = Callable[["ScenarioEncoding"], z3.BoolRef]
PhraseBuilder = Callable[["ScenarioEncoding", re.Match[str]], z3.BoolRef]
# (index of a move or publication, formula that is true if it has the requested kind)
Units = list[tuple[int, z3.BoolRef]]


class PhraseError(UsageError):
    """A `--where` expression cannot be parsed."""


KINDS: dict[str, tuple[int, ...]] = {  # plurals are accepted too
    "client move": (CLIENT_MOVE, PUBLISHER_MOVE),
    "subscriber move": (CLIENT_MOVE,),
    "publisher move": (PUBLISHER_MOVE,),
    "broker migration": (MIGRATE,),
    "migration": (MIGRATE,),
    "partition": (LINK_DOWN,),
    "link failure": (LINK_DOWN,),
    "link change": (LINK_DOWN, LINK_UP),
    "merge": (MERGE,),
    "durable crash": (DURABLE,),
    "volatile crash": (VOLATILE,),
    "crash": (DURABLE, VOLATILE),
    "subscription": (SUBSCRIBE,),
    "subscribe": (SUBSCRIBE,),
    "unsubscription": (UNSUBSCRIBE,),
    "unsubscribe": (UNSUBSCRIBE,),
    "late join": (JOIN,),
    "join": (JOIN,),
    "publication": (),
    "move": tuple(range(len(space.KINDS))),
}
NUMBERS = {"no": 0, "one": 1, "two": 2, "three": 3, "four": 4, "five": 5}
PHRASES = (
    "[no|one|two|…|at least N|at most N] KIND",
    "two KIND concurrent",
    "a KIND after|before|concurrent with a KIND",
    "everything concurrent",
    "everything in a row",
    "the moving broker has a child|has no child|is next to the leader",
    "the same broker moves twice",
    "publisher|subscriber inside|outside the moving branch",
    "publisher|subscriber at the leader|a leaf|the moving broker",
    "publisher and subscriber at the same broker|at different brokers",
    "the subscriber returns",
    "an event matches",
)
_KIND = "(" + "|".join(sorted(KINDS, key=len, reverse=True)) + ")(?:s|es)?"
_RULES: list[tuple[re.Pattern[str], PhraseBuilder]] = []


def _rule(pattern: str) -> Callable[[PhraseBuilder], PhraseBuilder]:
    """Return a decorator that registers a constraint builder for the phrase `pattern`.

    KIND in the pattern matches a kind of move.
    """

    def register(build: PhraseBuilder) -> PhraseBuilder:
        _RULES.append((re.compile(pattern.replace("KIND", _KIND) + r"(?![\w-])"), build))
        return build

    return register


def parse_constraint(text: str) -> Constraint:
    """Parse a `--where` expression. Raises PhraseError."""
    normalized = " ".join(text.split()).lower()
    parsed, rest = _parse_or(normalized)
    if rest:
        raise PhraseError(
            f"--where {text!r}: cannot parse {rest!r}; expected these phrases, combined with"
            f" and/or/not: {'; '.join(PHRASES)}"
        )
    return parsed


# ---- and, or, not --------------------------------------------------------------------------------


def _parse_or(text: str) -> tuple[Constraint, str]:
    left, rest = _parse_and(text)
    while rest.startswith("or "):
        right, rest = _parse_and(rest[3:])
        left = _combine(z3.Or, left, right)
    return left, rest


def _parse_and(text: str) -> tuple[Constraint, str]:
    left, rest = _parse_atom(text)
    while rest.startswith("and "):
        right, rest = _parse_atom(rest[4:])
        left = _combine(z3.And, left, right)
    return left, rest


def _combine(
    operator: Callable[..., z3.BoolRef], left: Constraint, right: Constraint
) -> Constraint:
    return lambda problem: operator(left(problem), right(problem))


def _parse_atom(text: str) -> tuple[Constraint, str]:
    """Parse a negation, a parenthesized expression or a phrase; also return the unparsed rest."""
    if text.startswith("not "):
        inner, rest = _parse_atom(text[4:])
        return lambda problem: z3.Not(inner(problem)), rest
    if text.startswith("("):
        inner, rest = _parse_or(text[1:].lstrip())
        if not rest.startswith(")"):
            raise PhraseError(f"--where: expected ')', got {repr(rest) if rest else 'the end'}")
        return inner, rest[1:].lstrip()
    for pattern, build in _RULES:
        if match := pattern.match(text):
            return _bind_match(build, match), text[match.end() :].lstrip()
    raise PhraseError(
        f"--where: cannot parse {text!r}; expected these phrases, combined with and/or/not:"
        f" {'; '.join(PHRASES)}"
    )


def _bind_match(build: PhraseBuilder, match: re.Match[str]) -> Constraint:
    return lambda problem: build(problem, match)


# ---- counts and ordering -------------------------------------------------------------------------


def units_of_kind(problem: ScenarioEncoding, kind: str) -> Units:
    """Return (index, formula) for each move or publication that may be of this kind.

    The formula is true if it is. Publications are numbered after the moves.
    """
    if kind == "publication":
        return [(problem.size.moves + e, z3.BoolVal(True)) for e in range(problem.size.events)]
    return [
        (k, problem.move_matches(k, lambda action: action[0] in KINDS[kind]))
        for k in range(problem.size.moves)
    ]


@_rule(
    "(?P<least>at least |at most |)(?P<number>no|one|two|three|four|five|[0-9]+) KIND(?P<how>"
    " concurrent| in a row|)"
)
def _count_constraint(problem: ScenarioEncoding, match: re.Match[str]) -> z3.BoolRef:
    """Return the formula for a phrase that counts actions, such as "two migrations concurrent".

    The group `least` is "at least ", "at most " or empty for an exact count. Group 3 is the kind of
    action. `how` is " concurrent", " in a row" or empty. A unit is a move or a publication.
    """
    numeral = match["number"]
    number = NUMBERS[numeral] if numeral in NUMBERS else int(numeral)
    candidates = units_of_kind(problem, match[3])
    if match["how"]:
        # Each alternative says that one subset of `number` units has the requested kind, and that
        # every pair in the subset is related as `how` says.
        alternatives = []
        for subset in combinations(candidates, number):
            kinds = [has_kind for _, has_kind in subset]
            pairs = combinations([unit for unit, _ in subset], 2)
            relations = [_pair_constraint(problem, i, j, match["how"]) for i, j in pairs]
            alternatives.append(z3.And(*kinds, *relations))
        return z3.Or(*alternatives)
    # Z3's pseudo-Boolean constraints sum (formula, weight) pairs, so weight 1 counts them.
    literals = [(has_kind, 1) for _, has_kind in candidates]
    if not literals:  # the count is 0
        return z3.BoolVal(number == 0 or match["least"] == "at most ")
    count = {"": z3.PbEq, "at least ": z3.PbGe, "at most ": z3.PbLe}[match["least"]]
    return count(literals, number)


def _pair_constraint(problem: ScenarioEncoding, i: int, j: int, relation: str) -> z3.BoolRef:
    """Return the formula that relates two moves or publications, `i` and `j`.

    If `relation` is " concurrent", they must be concurrent. Otherwise one must precede the other.
    """
    return (
        problem.concurrent(i, j) if relation == " concurrent" else z3.Not(problem.concurrent(i, j))
    )


@_rule("an? KIND (?P<how>after|before|concurrent with) an? (?:other )?KIND")
def _order_constraint(problem: ScenarioEncoding, match: re.Match[str]) -> z3.BoolRef:
    """Return the formula: an action of one kind is before, after or concurrent with another.

    Groups 1 and 3 of `match` are the two kinds.
    """
    left, right = units_of_kind(problem, match[1]), units_of_kind(problem, match[3])
    order = {
        "after": lambda i, j: problem.precedes(j, i),
        "before": problem.precedes,
        "concurrent with": problem.concurrent,
    }[match["how"]]
    return z3.Or(*(z3.And(a, b, order(i, j)) for i, a in left for j, b in right if i != j))


@_rule("(?:at least )?an? KIND")
def _exists_constraint(problem: ScenarioEncoding, match: re.Match[str]) -> z3.BoolRef:
    """Return the formula: some move or publication has the kind in group 1 of `match`."""
    return z3.Or(*(has_kind for _, has_kind in units_of_kind(problem, match[1])))


@_rule("everything (?P<how>concurrent|in a row)")
def _all_pairs_constraint(problem: ScenarioEncoding, match: re.Match[str]) -> z3.BoolRef:
    """Return the formula: all pairs of moves and publications are concurrent, or all ordered."""
    return z3.And(*(_pair_constraint(problem, i, j, f" {match['how']}") for i, j in problem.order))


# ---- placement -----------------------------------------------------------------------------------


def _any_moving_broker(problem: ScenarioEncoding, predicate: Callable[[int], bool]) -> z3.BoolRef:
    """Return the formula: some broker that satisfies `predicate` migrates or merges.

    `predicate` takes the broker's index, which is item 1 of an action (kind, subject, target).
    """
    return z3.Or(
        *(
            problem.move_matches(k, lambda action: _is_broker_move(action) and predicate(action[1]))
            for k in range(problem.size.moves)
        )
    )


def _is_broker_move(action: Action) -> bool:
    """Return whether a (kind, subject, target) action is a migration or a merge."""
    return action[0] in (MIGRATE, MERGE)


def _client_placements(problem: ScenarioEncoding, role: str) -> list[list[tuple[int, z3.BoolRef]]]:
    """Return the possible first brokers of each client with this role, as (broker, literal).

    The literal is true if the client starts there. All are false for a subscriber that joins late.
    """
    if role == "publisher":
        return [[*choice.items()] for choice in problem.publishers]
    return [
        [(broker, literal) for (broker, _), literal in choice.items() if broker != NONE]
        for choice in problem.subscribers
    ]


@_rule("the moving broker (?P<how>has a child|has no child|is a leaf|is next to the leader)")
def _moving_broker(problem: ScenarioEncoding, match: re.Match[str]) -> z3.BoolRef:
    """Return the formula for a phrase about a moving broker, such as "has a child".

    It holds if some broker that migrates or merges starts at such a position in the tree.
    """

    def predicate(b: int) -> bool:
        if match["how"] == "is next to the leader":
            # A leader's parent is NONE.
            return problem.parents[b] != NONE and problem.parents[problem.parents[b]] == NONE
        # A broker's branch is its subtree, including itself.
        return (len(problem.branch(b)) > 1) == (match["how"] == "has a child")

    return _any_moving_broker(problem, predicate)


@_rule("the same broker moves twice")
def _broker_moves_twice(problem: ScenarioEncoding, match: re.Match[str]) -> z3.BoolRef:
    """Return the formula: two moves are migrations or merges of the same broker.

    An action is a tuple (kind, moving broker, target).
    """
    brokers = range(problem.size.brokers)
    pairs = [*combinations(range(problem.size.moves), 2)]

    def moved(k: int, b: int) -> z3.BoolRef:
        return problem.move_matches(k, lambda action: _is_broker_move(action) and action[1] == b)

    return z3.Or(*(z3.And(moved(i, b), moved(j, b)) for b in brokers for i, j in pairs))


@_rule("(?:the |a )?(?P<who>publisher|subscriber) (?P<how>inside|outside) the moving branch")
def _client_in_moving_branch(problem: ScenarioEncoding, match: re.Match[str]) -> z3.BoolRef:
    """Return the formula: a client starts inside (or outside) the subtree of a moving broker."""

    def is_on_requested_side(home: int, b: int) -> bool:
        return (home in problem.branch(b)) == (match["how"] == "inside")

    return z3.Or(
        *(
            z3.And(literal, _any_moving_broker(problem, partial(is_on_requested_side, home)))
            for placements in _client_placements(problem, match["who"])
            for home, literal in placements
        )
    )


@_rule(
    "(?:the |a )?(?P<who>publisher|subscriber) at (?P<where>the leader|a leaf|the moving broker)"
)
def _client_position(problem: ScenarioEncoding, match: re.Match[str]) -> z3.BoolRef:
    """Return the formula for a phrase that puts a client at a moving broker, leader or leaf."""

    def has_position(home: int) -> z3.BoolRef:
        if match["where"] == "the moving broker":
            return _any_moving_broker(problem, lambda b: b == home)
        # `home` is the client's first broker. A leader has no parent, and a leaf is no one's
        # parent.
        matches = (
            problem.parents[home] == NONE
            if match["where"] == "the leader"
            else home not in problem.parents
        )
        return z3.BoolVal(matches)

    return z3.Or(
        *(
            z3.And(literal, has_position(home))
            for placements in _client_placements(problem, match["who"])
            for home, literal in placements
        )
    )


@_rule(
    "(?:the |a )?publisher and (?:the |a )?subscriber at (?P<how>the same broker|different brokers)"
)
def _clients_colocated(problem: ScenarioEncoding, match: re.Match[str]) -> z3.BoolRef:
    """Return the formula: some publisher and subscriber start at the same broker (or do not)."""
    same = match["how"] == "the same broker"
    pairs = [
        (p, s)
        for p in _client_placements(problem, "publisher")
        for s in _client_placements(problem, "subscriber")
    ]
    return z3.Or(
        *(
            z3.And(at_p, at_s)
            for p, s in pairs
            # `at_p` means that the publisher starts at broker b, and `at_s` that the subscriber
            # starts at broker c.
            for b, at_p in p
            for c, at_s in s
            if (b == c) == same
        )
    )


@_rule("(?:the |a )?subscriber returns")
def _subscriber_returns(problem: ScenarioEncoding, match: re.Match[str]) -> z3.BoolRef:
    """Return the formula: some subscriber moves to its initial broker.

    A client move is the action (kind, subscriber, destination broker). `at` is true if the
    subscriber starts at `broker`.
    """
    return z3.Or(
        *(
            z3.And(at, literal)
            for choice in problem.moves
            for action, literal in choice.items()
            if action[0] == CLIENT_MOVE
            for (broker, _), at in problem.subscribers[action[1]].items()
            if broker == action[2]
        )
    )


@_rule("an event matches")
def _event_matches(problem: ScenarioEncoding, match: re.Match[str]) -> z3.BoolRef:
    """Return the formula: some event matches a filter that a subscriber has at some time."""
    return z3.Or(
        *(
            z3.And(literal, problem.is_wanted(f))
            for event in problem.events
            for (_, matched), literal in event.items()
            for f in matched
        )
    )
