"""Implement `Network(strongly_fair=[…])`, which is `SF_` of TLA+ for the named actions.

Each *instance* of such an action that is enabled infinitely often is taken infinitely often. An
instance is one move, one action of a node, one distinct message on one channel, or one timer of a
node with one set of links. What a handler chooses within the step stays unfair.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from dataclasses import replace
from functools import partial
from typing import Any

from roamcheck.model.interface import Step, StepContext, StepKind
from roamcheck.model.network import ALL, BARE_MOVES, Network, is_bare, kind_of
from roamcheck.nodes.handlers import has_method
from roamcheck.nodes.runtime import runtime_of
from roamcheck.nodes.values.identity import ExactTuple

from .budget import depends_on_fairness, is_random
from .channels import payload
from .layout import NodeLayout
from .moves import move_label
from .steps import CUTTING


def strengthened(layout: NodeLayout, step: Step) -> Step:
    """Return a step of a named action with its `strong_class`."""
    is_optional = step.kind is StepKind.MAY
    # A crash within a handler stays optional, and so do the timers that a scope need not fire.
    if CUTTING in step.arguments or (is_optional and step.action == "timeout"):
        return step
    kind = StepKind.ENVIRONMENT if is_optional else step.kind  # no execution ends while it can move
    return replace(step, kind=kind, strong_class=partial(instance, layout, step))


def instance(layout: NodeLayout, step: Step, context: StepContext) -> Hashable:
    """Return the instance of its action that an enabled step takes, or None if it is a drop."""
    assert step.fairness_class is not None
    weak_class: Any = step.fairness_class(context)
    action, subject, detail = weak_class
    names = [name for _, name in subject]
    slots: dict[Any, Any] = {layout.names[slot]: value for slot, value in context.items()}
    if action == "deliver":
        sender, receiver = names
        is_up = layout.wrap_node(receiver, slots[receiver]).up
        if not is_up or slots.get(("blocked", sender, receiver)):
            return None
        if step.footprint.takes is not None:  # the weak class may be that of the whole channel
            detail = payload(context.head)
    elif action == "timeout":
        # With the links, a beacon cannot miss every contact. `str` undoes a `FlippedName`.
        detail = str(detail), layout.wrap_node(names[0], slots[names[0]]).links
    return ExactTuple((action, subject, detail))


def move_names(moves: Any) -> set[str]:
    """Return the names that moves have in traces. A bare move is not expanded for all nodes."""
    examples = (move(*"ab"[: BARE_MOVES[move]]) if is_bare(move) else move for move in moves)
    return {move_label(move)[0] for move in examples}


def strong_fairness_errors(net: Network) -> Iterator[str]:
    """Yield an error for each name that matches nothing, and each keyword that is in the way."""
    kinds = {kind_of(node) for node in net.distinct_nodes()}
    if any(runtime_of(kind).why_not_handlers_alone() for kind in kinds):
        yield "strongly_fair cannot be combined with a Program: it applies to plain nodes"
    handlers = {name for name in ("act", "timeout") if any(has_method(k, name) for k in kinds)}
    optional = move_names(net.may) | handlers & {"act"}
    others = move_names(replace(net, may=(), on_rest=None).all_moves())
    known = sorted({"deliver", *handlers, *optional, *others})
    for name in net.strongly_fair:
        if name not in known:
            choices = ", ".join(known)
            yield f"strongly_fair has {name!r}, which matches nothing here; choose from {choices}"
    if net.transport == "tcp":
        yield 'strongly_fair cannot be combined with transport="tcp": it applies to links'
    if is_random(net.losses):
        yield "strongly_fair cannot be combined with a rate of loss: use losses=N or ALL"
    if (endless := sorted(optional.intersection(net.strongly_fair))) and depends_on_fairness(net):
        for name, is_used in (
            ("terminates", net.terminates),
            ("converges_within", net.converges_within is not None),
            ("concurrent_moves", net.concurrent_moves != ALL),
        ):
            if is_used:
                yield (
                    f"strongly_fair lets {endless[0]} go on forever, but {name} judges only what"
                    " follows the last move"
                )
