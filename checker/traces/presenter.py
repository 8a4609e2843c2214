"""The default presenter, which describes the steps of any nodes by what they change."""

from __future__ import annotations

from typing import Any

from roamcheck.checker.failures import INDENT
from roamcheck.model.compiler.budget import NetworkBudget
from roamcheck.model.compiler.validation import BUDGETS
from roamcheck.model.interface import Model, State, Step, Value, extend, step_input
from roamcheck.spec.identity import index_of, is_same
from roamcheck.spec.node import NodeState

from . import fates
from .changes import Change, diff_multiset, diff_values, display_value
from .trace import Presenter, Trace, TraceStep

HIDDEN_SLOTS = ("fallen ", "back ", "(left)")  # bookkeeping that the headlines already cover
HEADLINES = {  # by action; the other placeholders are the step's arguments
    "deliver": "{to} receives {consumed} from {from}",
    "deliver again later": "{to} receives {consumed} from {from}; a duplicate stays in flight",
    "return": "{to} learns that {consumed} did not arrive at {from}",
    "notice": "{node} detects that its link to {of} is down",
    "timeout": "{node}: timer {consumed} fires",
    "timeout too early": "{node}: timer {consumed} fires early, while a message is in flight",
    "relink": "{node} changes its links",
    "tell": "{to} receives input {message}",
    "crash": "{who} crashes",
    "restart": "{who} restarts",
    "lose": "{consumed} from {from} to {to} is lost",
}


class NodePresenter(Presenter):
    def nodes(self, model: Model, state: State) -> dict[str, Any]:
        slots = zip(model.layout.slots, state, strict=True)
        return {spec.name: value.node for spec, value in slots if isinstance(value, NodeState)}

    def message(self, step: Step, before: State) -> Any:
        """Return the message or timer that an enabled step consumes, or None."""
        context = step_input(step, before)
        # A fairness class is (action, arguments, message or timer).
        fairness_key: Any = step.fairness_class and step.fairness_class(context)
        return context.head if fairness_key is None or fairness_key[2] is None else fairness_key[2]

    def headline(self, step: TraceStep) -> str:
        message, arguments, consumed_slot = (
            display_value(step.message),
            step.arguments,
            step.step.footprint.takes,
        )
        if step.step.fairness_class is None:  # a hand-written transition system
            source = "" if consumed_slot is None else step.model.layout.slots[consumed_slot].name
            return f"{step.step}{source and f' receives {message} from {source}'}"
        if fates.is_delivery_to_crashed_node(step.step, step.before):
            return f"{message} from {arguments['from']} is lost: {arguments['to']} is down"
        if not arguments.keys() - {"move", "way"}:  # a move that is a function
            return step.action.replace("_", " ")
        if step.action == "walk":
            parts = [
                f"{verb} {arguments[verb]}" for verb in ("leaves", "joins") if verb in arguments
            ]
            return f"{arguments['who']} {' and '.join(parts)}"
        return HEADLINES[step.action].format_map(
            {"consumed": message, "message": None, **arguments}
        )

    def changes(self, step: TraceStep) -> list[Change]:
        changes, consumed_slot, arguments = [], step.step.footprint.takes, step.arguments
        is_unordered = consumed_slot is None and step.action == "deliver"
        source_channel = f"{arguments.get('from')}→{arguments.get('to')}" if is_unordered else None
        for slot, spec in enumerate(step.model.layout.slots):
            old, new = step.before[slot], step.after[slot]
            # The headline already names the message that the step consumes.
            if slot == consumed_slot and isinstance(old, tuple):
                old = old[1:]
            elif spec.name == source_channel and isinstance(old, tuple) and not is_same(old, new):
                position = index_of(old, step.message)
                old = old[:position] + old[position + 1 :]
            if not is_same(old, new) and not spec.name.startswith(HIDDEN_SLOTS):
                is_multiset = isinstance(old, tuple) and spec.append is not extend
                texts = diff_multiset(old, new) if is_multiset else diff_values(old, new)
                changes += [Change(spec.name.strip("()"), text) for text in texts]
        return changes

    def slot_lines(self, value: Value) -> list[str]:
        """Format one state variable in full: a node, the remaining budget or a channel."""
        if isinstance(value, NodeState):
            links = f"links: {', '.join(sorted(value.links))}"
            return [display_value(value.node), links, *([] if value.up else ["crashed"])]
        if isinstance(value, NetworkBudget):
            budgets = [f"{name}={getattr(value, name)}" for name in BUDGETS]
            return [
                f"remaining: moves={len(value.moves)}, {', '.join(budgets).replace('inf', 'ALL')}"
            ]
        return [*map(display_value, value)] if type(value) is tuple else [display_value(value)]

    def messages(self, trace: Trace) -> list[fates.TrackedMessage]:
        initial = trace.vectors[0]
        is_returnable = fates.sender_handles_returns(self.nodes(trace.model, initial))
        return fates.track_messages(trace.model, initial, trace.steps, is_returnable)

    def explain(self, trace: Trace) -> str:
        count = len(trace.model.initial_states)
        if count == 1:
            return super().explain(trace)
        initial, names = trace.vectors[0], [spec.name for spec in trace.model.layout.slots]
        values = self.nodes(trace.model, initial) or dict(zip(names, initial, strict=True))
        lines = [f"   0  initial state {trace.initial_index + 1} of {count}"]
        lines += [f"{INDENT}{name} = {display_value(value)}" for name, value in values.items()]
        return "\n".join([*lines, super().explain(trace)])
