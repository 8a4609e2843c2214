"""Call the event handler of a frozen node, and verify that it is a pure function.

The search caches what a handler returns. So the handler must not mutate anything, and must give the
same result when it is called twice.

A call has one or more *outcomes*, each a pair (next node, messages to send). If the handler
iterates over a set, it is rerun in each order, and each different result is an outcome. For this,
the input's sets are replaced by *views*, copies whose order can be chosen. Built sets are reordered
by `built_sets.py`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from roamcheck.nodes.class_node import DEFAULT_SECONDS
from roamcheck.nodes.errors import HandlerError, ModelError, pass_interruption
from roamcheck.nodes.guards.mutation_guard import MutationGuard
from roamcheck.nodes.handlers import MAY_ORDER, handler_error
from roamcheck.nodes.mutation import ACTIVE
from roamcheck.nodes.outcomes import HandlerCall, Outcome, take_bounded
from roamcheck.nodes.sends import FIFO, SendOrder
from roamcheck.nodes.snapshot import Digested, unpack
from roamcheck.nodes.values.all_orders import (
    call_order_free,
    node_view,
    plain_result,
    single_result,
    try_orders,
)
from roamcheck.nodes.values.identity import (
    SET,
    canonical,
    distinct,
    encode_tuple,
    identity,
    is_copy,
    node_identity,
    referents,
)
from roamcheck.nodes.values.set_order import (
    MAX_ORDERS,
    Schedule,
    convert_sets,
    note_sampled,
    order_error,
)
from roamcheck.nodes.values.set_slots import CACHES
from roamcheck.nodes.values.sets import CHOICE_SETS, PLAIN_SETS, ReadCounter

from .answers import format_outcomes, parse_outcomes, require_hashable
from .built_sets import BuiltOrders
lazy from .reordering import in_built_orders


def handler_outcomes(where: HandlerCall, node: Any, order: SendOrder = FIFO) -> list[Outcome]:
    """Return a handler's outcomes under every order of the sets in its node and arguments.

    Raises HandlerError if it raises, and ModelError if it is not a pure function.

    An outcome is (next node, sends). `where` has the event and its arguments. `order` says which
    orders of sends the network can tell apart.
    """
    if where.arguments and isinstance(where.arguments[-1], Digested):  # a class node's message
        where = replace(where, arguments=(*map(unpack, where.arguments),))
    arguments = where.arguments
    handler = where.bind(getattr(node, where.event))
    encoding = node_identity(node) + encode_tuple(arguments)
    guards = ACTIVE.value  # None outside a network, where no code has been scanned
    may_mutate = guards is None or guards.add_input(encoding)
    guard = MutationGuard(node, arguments) if may_mutate else None
    known_objects = len(referents)  # the objects seen so far that compare by address
    # If the input has sets, track built sets only in the later runs on views. This first run cannot
    # tell a built set from one of the input's.
    has_sets = SET in encoding
    seen = BuiltOrders(identity) if guards is not None and guards.explores_built_sets else None
    try:
        try:
            outcomes = call_handler(where, handler, arguments, node, None if has_sets else seen)
        except HandlerError:
            if guard is not None:
                guard.verify(where)
            if has_sets:  # rerun in fixed orders, so that the error ignores the hash seed
                try_orders(call_on_views(where, node, seen))
            raise
        if guard is not None:
            guard.verify(where)
        # Decide whether to test determinism with a second call. Always do so if the outcomes hold a
        # new object such as a lambda, since each call may create a different one.
        repeats = (
            guards is None or guards.should_repeat() or has_new_objects(outcomes, known_objects)
        )
        if has_sets:
            outcomes = outcomes_in_any_order(where, node, order, outcomes, repeats, seen)
        elif repeats:
            require_repeatable(where, outcomes, call_handler(where, handler, arguments, node))
    except HandlerError as error:
        if seen is not None and seen.loops:
            with_built_orders(where, node, order, seen, [error])  # may raise a different error
        raise
    if seen is not None and seen.loops:
        outcomes = with_built_orders(where, node, order, seen, outcomes)
    if guard is not None:
        guard.verify(where)
    return outcomes


def with_built_orders(
    where: HandlerCall,
    node: Any,
    order: SendOrder,
    seen: BuiltOrders,
    native: Sequence[Outcome | HandlerError],
) -> list[Outcome]:
    """Rerun a call in the other orders of its built sets. Return all outcomes, or raise an error.

    `native` has the results under the interpreter's own orders.
    """
    may_branch = where.event in MAY_ORDER

    def call(built: BuiltOrders) -> Sequence[Outcome | HandlerError]:
        try:
            first = plain_outcomes(node, Schedule().run(call_on_views(where, node, built)))
            if SET not in node_identity(node) + encode_tuple(where.arguments):
                return first
            return outcomes_in_any_order(where, node, order, first, False, built)
        except HandlerError as error:
            return [error]

    def key(result: Outcome | HandlerError) -> object:
        if isinstance(result, HandlerError):
            return type(result.error)
        return outcome_key((result[0], order.normalize(result[1], across_receivers=True)))

    guards = ACTIVE.value
    assert guards is not None  # without guards, no built set is seen
    found = in_built_orders(call, key, seen, native, may_branch, not guards.samples_set_orders)
    guards.sampled_sets |= found.doubted
    guards.unsettled_sets |= found.unsettled
    outcomes = []
    for result in found.results:
        if isinstance(result, HandlerError):
            raise result
        outcomes.append(result)
    return outcomes


def has_new_objects(outcomes: list[Outcome], known: int) -> bool:
    """Return whether the outcomes hold a new object that compares by address, such as a lambda."""
    # Encoding a value adds its objects that compare by address to `referents`, which had `known`
    # entries before the call.
    for node, sends in outcomes:
        node_identity(node)
        for send in sends:
            identity(send[1] if type(send) is tuple else send)
    return len(referents) != known


def outcome_key(outcome: Outcome) -> str:
    """Return a text that two (next node, sends) pairs share only if they are the same."""
    return node_identity(outcome[0]) + identity(outcome[1])


def require_repeatable(where: HandlerCall, first: list[Outcome], second: list[Outcome]) -> None:
    """Raise ModelError unless two calls of the same handler had the same outcomes."""
    if is_copy((*first,), (*second,)) or [*map(outcome_key, first)] == [*map(outcome_key, second)]:
        return
    # If unequal outcomes print alike, or show an address, the likely cause is an object that the
    # call created.
    if format_outcomes(first) == format_outcomes(second) or " at 0x" in format_outcomes(first):
        raise ModelError(
            f"{where} returns a different object on each call, in {format_outcomes(first)};"
            " define functions and sentinels outside the handler, and use frozen dataclasses"
            " with eq=True for data"
        )
    raise ModelError(
        f"{where} is not deterministic: it returned {format_outcomes(first)}, then"
        f" {format_outcomes(second)}; use only self and the arguments, and yield alternatives."
        " To read a clock, write a subclass of Node, and set latency=SECONDS"
    )


def call_on_views(
    where: HandlerCall, node: Any, built: BuiltOrders | None
) -> partial[list[Outcome]]:
    """Return the call with copies of its node and arguments whose set order can be chosen."""
    view = node_view(node)
    arguments = tuple([convert_sets(argument, CHOICE_SETS) for argument in where.arguments])
    handler = where.bind(getattr(view, where.event))
    return partial(call_handler, where, handler, arguments, view, built)


def outcomes_in_any_order(
    where: HandlerCall,
    node: Any,
    order: SendOrder,
    native: list[Outcome],
    should_compare: bool,
    built: BuiltOrders | None,
) -> list[Outcome]:
    """Run the handler call `where` in all orders of its input's sets, and merge the outcomes.

    Outcomes that differ only in an unobservable order of their sends count as one (see
    `SendOrder`). Raises ModelError if the set order matters but cannot be turned into alternatives.

    `native` has the outcomes under the interpreter's own order. If there is only one order to try,
    `should_compare` tests determinism by comparing its outcomes with `native`.
    """

    def keyed(outcomes: list[Outcome], is_strict: bool) -> dict[str, Outcome]:
        return {
            outcome_key((after, order.normalize(sends, is_strict))): (after, sends)
            for after, sends in outcomes
        }

    def agree(results: list[list[Outcome]], is_strict: bool) -> bool:
        return len({frozenset(keyed(outcomes, is_strict)) for outcomes in results}) == 1

    def is_broadcast(results: list[list[Outcome]]) -> bool:
        """Return whether two set orders reorder the sends, but change nothing observable."""
        are_reordered = [*map(outcome_key, results[0])] != [*map(outcome_key, results[1])]
        return are_reordered and agree(results, where.event in MAY_ORDER)

    def require_deterministic() -> None:
        """Require that a rerun on the node's ordinary sets gives the outcomes `native` again.

        The rerun uses no views, since a set that was built from a view may have another order.
        """
        handler = where.bind(getattr(node, where.event))
        require_repeatable(where, native, call_handler(where, handler, where.arguments, node))

    results, is_complete, places = try_orders(call_on_views(where, node, built), is_broadcast)
    # No set order had to be chosen.
    if len(results) == 1:
        if should_compare and [*map(outcome_key, native)] != [*map(outcome_key, results[0])]:
            require_deterministic()
        return native
    can_branch = where.event in MAY_ORDER and is_complete
    if not can_branch and not agree([*results, native], is_strict=False):
        if is_complete:
            raise order_error(where, "but must have a single result")
        raise order_error(where, f"which has more than {MAX_ORDERS} orders")
    # The order of the sends differs, and matters.
    if not can_branch and not agree(results, is_strict=True):
        note_sampled(places)
    # An empty list of outcomes means LATER.
    if any(results) and not all(results):
        raise order_error(where, "which decides whether it returns LATER")
    merged = [*results[0]]
    if can_branch:
        known = keyed(merged, is_strict=True)
        for outcomes in results[1:]:
            found = keyed(outcomes, is_strict=True)
            new = {key: outcome for key, outcome in found.items() if key not in known}
            known |= new
            merged += new.values()
        # The native order is one of those tried, so a missing outcome suggests nondeterminism.
        if not keyed(native, is_strict=False).keys() <= keyed(merged, is_strict=False).keys():
            require_deterministic()
    return plain_outcomes(node, merged)


def plain_outcomes(node: Any, outcomes: list[Outcome]) -> list[Outcome]:
    """Return the outcomes with plain frozensets in place of the views."""
    return [
        (
            convert_sets(after, PLAIN_SETS, is_node=type(after) is type(node)),
            convert_sets(sends, PLAIN_SETS),
        )
        for after, sends in outcomes
    ]


def call_handler(
    where: HandlerCall | str,
    handler: Any,
    arguments: tuple[Any, ...],
    node: Any,
    built: BuiltOrders | None = None,
) -> list[Outcome]:
    """Return the handler's outcomes. Raises HandlerError if it raises, ModelError on misuse."""
    if built is None and CACHES:  # an unobserved call would leave one order's result in a cache
        built = BuiltOrders(identity)
    try:
        if built is None:
            return parse_outcomes(handler(*arguments), node, where)
        # A generator runs only while its outcomes are parsed.
        return built.run(lambda: parse_outcomes(handler(*arguments), node, where))
    except BaseException as error:
        pass_interruption(error)
        raise handler_error(where, handler, arguments, error) from error


def frozen_timers(node: Any) -> Any:
    """Return the result of `timers()`, which must be the same under every order of sets."""
    encoding = node_identity(node)
    guards = ACTIVE.value
    where = f"{type(node).__name__}.timers()"
    guard = MutationGuard(node, ()) if guards is None or guards.add_input(encoding) else None
    if SET not in encoding:
        timers = plain_result(where, listed_timers, node, timers_key)
    else:
        if guard is not None:  # the view is a copy, whose changes the guard would miss
            ReadCounter().run(listed_timers, node)
        timers = single_result(where, partial(listed_timers, node_view(node)), timers_key)
    if guard is not None:
        guard.verify(where)
    return timers


def listed_timers(node: Any) -> Any:
    """Call `node.timers()`, and turn a list of names into {name: default seconds}.

    The caller validates the result.
    """
    timers = node.timers()
    if isinstance(timers, dict | str | Mapping) or not isinstance(timers, Iterable):
        return timers
    names = take_bounded(timers, f"{type(node).__name__}.timers()", "items")
    if not all(isinstance(name, str) for name in names):
        return names
    return dict.fromkeys(sorted(names), DEFAULT_SECONDS)


def timers_key(timers: Any) -> frozenset[str]:
    """Return a key by which results of `timers()` are compared, whatever their order."""
    return frozenset(map(identity, timers.items()) if isinstance(timers, Mapping) else ())


def frozen_actions(node: Any) -> tuple[Any, ...]:
    where = f"{type(node).__name__}.actions()"
    guard = MutationGuard(node, ())

    def listed(view: Any) -> tuple[Any, ...]:
        actions = view.actions()
        if isinstance(actions, str) or not isinstance(actions, Iterable):
            raise ModelError(f"{where} must return a list, got {actions!r}")
        return distinct(sorted(take_bounded(actions, where, "actions"), key=canonical))

    actions: tuple[Any, ...] = call_order_free(where, listed, node, identity)
    guard.verify(where)
    require_hashable(actions, where)
    return actions
