"""The default presenter, which describes the steps of any nodes by what they change."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import fields, is_dataclass
from typing import Any

from roamcheck.checker.failures import INDENT
from roamcheck.model.compiler.budget import Left
from roamcheck.model.compiler.channels import shown
from roamcheck.model.compiler.validation import NUMBERS
from roamcheck.model.interface import Model, State, Step, Value, extend, step_input
from roamcheck.spec.identity import identity, index_of, is_same, node_identity
from roamcheck.spec.node import Place

from . import fates
from .changes import TOLD, Change, difference, show
from .trace import Presenter, Trace, TraceStep

UNTOLD = ("fallen ", "back ", "(left)")  # slots of a network that its steps tell of
SAID = {  # of the steps of a network
    "deliver": "{given[to]} receives {word} from {given[from]}",
    "deliver again later": "{given[to]} receives {word} from {given[from]}, and will again",
    "return": "{given[to]} learns that {word} did not arrive at {given[from]}",
    "notice": "{given[node]} notices that its link to {given[of]} has fallen",
    "timeout": "{given[node]} has waited for: {word}",
    "timeout too early": "{given[node]} has waited for: {word}, though something is under way",
    "relink": "{given[node]} changes its links",
    "tell": "{given[to]} is told {given[message]}",
    "crash": "{given[who]} crashes",
    "restart": "{given[who]} restarts",
    "lose": "{word} from {given[from]} to {given[to]} is lost",
}


class NodePresenter(Presenter):
    def nodes(self, model: Model, state: State) -> dict[str, Any]:
        slots = zip(model.layout.slots, state, strict=True)
        return {spec.name: value.node for spec, value in slots if isinstance(value, Place)}

    def message(self, step: Step, before: State) -> Any:
        context = step_input(step, before)
        due: Any = step.fairness_class and step.fairness_class(
            context
        )  # (action, arguments, message or timer)
        return context.head if due is None or due[2] is None else due[2]

    def headline(self, step: TraceStep) -> str:
        word, given, takes = show(step.message), step.arguments, step.step.footprint.takes
        if step.step.fairness_class is None:  # a hand-written transition system
            source = "" if takes is None else step.model.layout.slots[takes].name
            return f"{step.step}{source and f' takes {word} from {source}'}"
        if fates.is_in_vain(step.step, step.before):
            return f"{word} from {given['from']} is lost: {given['to']} is down"
        if not given.keys() - {"move", "way"}:  # a move that is a function
            return step.action.replace("_", " ")
        if step.action == "walk":
            parts = [f"{verb} {given[verb]}" for verb in ("leaves", "joins") if verb in given]
            return f"{given['who']} {' and '.join(parts)}"
        return SAID[step.action].format(word=word, given={"message": None, **given})

    def changes(self, step: TraceStep) -> list[Change]:
        changes, takes, given = [], step.step.footprint.takes, step.arguments
        is_unordered = takes is None and step.action == "deliver"
        picked = f"{given.get('from')}→{given.get('to')}" if is_unordered else None
        for slot, spec in enumerate(step.model.layout.slots):
            old, new = step.before[slot], step.after[slot]
            # The headline already names the message that the step consumes.
            if slot == takes and isinstance(old, tuple):
                old = old[1:]
            elif spec.name == picked and isinstance(old, tuple) and not is_same(old, new):
                position = index_of(old, step.message)
                old = old[:position] + old[position + 1 :]
            if not is_same(old, new) and not spec.name.startswith(UNTOLD):
                is_multiset = isinstance(old, tuple) and spec.append is not extend
                texts = in_no_order(old, new) if is_multiset else different(old, new)
                changes += [Change(spec.name.strip("()"), text) for text in texts]
        return changes

    def slot_lines(self, value: Value) -> list[str]:
        if isinstance(value, Place):
            links = f"links: {', '.join(sorted(value.links))}"
            return [show(value.node), links, *([] if value.up else ["crashed"])]
        if isinstance(value, Left):
            budgets = [f"{name}={getattr(value, name)}" for name in NUMBERS]
            return [
                f"remaining: moves={len(value.moves)}, {', '.join(budgets).replace('inf', 'ALL')}"
            ]
        return [*map(show, value)] if type(value) is tuple else [show(value)]

    def messages(self, trace: Trace) -> list[fates.Message]:
        initial = trace.vectors[0]
        comes_back = fates.has_returned(self.nodes(trace.model, initial))
        return fates.follow(trace.model, initial, trace.steps, comes_back)

    def explain(self, trace: Trace) -> str:
        count = len(trace.model.initial_states)
        if count == 1:
            return super().explain(trace)
        initial, names = trace.vectors[0], [spec.name for spec in trace.model.layout.slots]
        values = self.nodes(trace.model, initial) or dict(zip(names, initial, strict=True))
        lines = [f"   0  begins in initial state {trace.initial_index + 1} of {count}"]
        lines += [f"{INDENT}{name} = {show(value)}" for name, value in values.items()]
        return "\n".join([*lines, super().explain(trace)])


def in_no_order(old: Any, new: Any) -> Iterator[str]:
    """What is different on a link on which it does not matter what came first."""
    gone, come = [*old], []
    for word in new:
        if identity(word) in map(identity, gone):
            del gone[index_of(gone, word)]
        else:
            come.append(word)
    yield from (f"− {show(word)}" for word in gone)
    yield from (f"+ {show(word)}" for word in come)


def different(old: Value, new: Value) -> Iterator[str]:
    """What is different between two values: of a set its members, of a
    dataclass its fields, of a sequence its ends.
    """
    match old, new:
        case Place(), Place():
            if node_identity(old.node) != node_identity(new.node):
                yield from different(old.node, new.node)
            yield from (f"its link to {other} falls" for other in sorted(old.links - new.links))
            yield from (f"a link to {other} opens" for other in sorted(new.links - old.links))
            yield from ("it is down",) if old.up and not new.up else ()
            yield from ("it is up again",) if new.up and not old.up else ()
        case Left(), Left():
            return
        case frozenset(), frozenset():
            yield from in_no_order(sorted(old, key=shown), sorted(new, key=shown))
        case tuple(), tuple() if type(old) is type(new) is tuple and starts_likewise(old, new):
            yield from difference(old, new)
        case _ if (
            type(old) is type(new)
            and is_dataclass(old)
            and not isinstance(old, type)
            and not isinstance(old, TOLD)
        ):
            for field in fields(old):
                a, b = getattr(old, field.name), getattr(new, field.name)
                if not is_same(a, b) and type(a) is type(b) is tuple and len(a) == len(b):
                    yield f"{field.name} {show(a)} → {show(b)}"
                    continue
                yield from (
                    (f"{field.name} {what}" for what in different(a, b))
                    if not is_same(a, b)
                    else ()
                )
        case _ if isinstance(old, TOLD):
            yield from difference(old, new)
        case _:
            yield f"{show(old)} → {show(new)}"


def starts_likewise(old: tuple[Any, ...], new: tuple[Any, ...]) -> bool:
    """One is what the other becomes when words are taken from its head or added at
    its end: a channel, and not a record that changed.
    """
    return (
        any(is_same(old[-kept:], new[:kept]) for kept in range(1, min(len(old), len(new)) + 1))
        or not old
        or not new
    )
