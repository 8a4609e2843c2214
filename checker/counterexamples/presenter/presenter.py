"""Turn the steps of a network's trace into text that a user can read.

Each step gets a headline, such as "b receives PING from a", and a line for each change that it
makes. `NodePresenter` is the default, and works for any nodes. Rarely needed wording is imported
only on use, so that small checks start quickly.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import (
    AbstractContextManager,
    contextmanager,
    nullcontext,
    redirect_stdout,
    suppress,
)
from copy import copy
from dataclasses import field, replace
from functools import cache, partial
from io import StringIO
from typing import Any

from roamcheck.checker.counterexamples.traces import fates
from roamcheck.checker.counterexamples.traces.conclusion import conclusion, joined
from roamcheck.checker.counterexamples.traces.elapsed import is_tick
from roamcheck.checker.counterexamples.traces.histories import history_slots
from roamcheck.checker.counterexamples.traces.links import LinkSlots
from roamcheck.checker.counterexamples.traces.marks import property_places
from roamcheck.checker.counterexamples.traces.printing import (
    UNFOLDING,
    VERY_LONG,
    Fold,
    fits,
    note_lines,
)
from roamcheck.checker.counterexamples.traces.trace import Presenter, Trace, TraceStep
from roamcheck.checker.counterexamples.wording.changes import (
    SlotChange,
    SourceLine,
    diff_multiset,
    diff_queue,
    display_value,
    sending,
    slot_differences,
)
from roamcheck.checker.counterexamples.wording.display import display_slot
from roamcheck.checker.counterexamples.wording.readable import readable
from roamcheck.checker.hooks import CheckerHooks, NetworkHooks
from roamcheck.checker.support.output import HandlerOutput
from roamcheck.checker.support.text import escape_controls
from roamcheck.checker.verdicts.ending import Clue
from roamcheck.checker.verdicts.failures import INDENT, summarize
from roamcheck.model.compiler.budget import RENEW
from roamcheck.model.compiler.channels import payload
from roamcheck.model.compiler.durations import model_tick
from roamcheck.model.compiler.execution import CUT, Event
from roamcheck.model.compiler.layout import LANE
from roamcheck.model.compiler.moves import MOVE_SUFFIX
from roamcheck.model.compiler.predicates.properties import declared_properties
from roamcheck.model.compiler.steps import DELIVER_TOGETHER, FlippedName
from roamcheck.model.interface import Model, SlotSpec, State, Step, Value, extend, step_input
from roamcheck.model.network import Network
from roamcheck.nodes.class_node import has_handler
from roamcheck.nodes.errors import HandlerError
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.outcomes import HandlerCall
from roamcheck.nodes.runtime import Runtime
from roamcheck.nodes.sends import DISCARDED
from roamcheck.nodes.snapshot import Snapshot, unpack
from roamcheck.nodes.support.records import record
from roamcheck.nodes.values.identity import index_of, is_same
lazy from roamcheck.checker.counterexamples.clues.finder import find_clues
lazy from roamcheck.checker.counterexamples.clues.investigation import Investigation
lazy from roamcheck.checker.counterexamples.traces.call_tables import note_changes
lazy from roamcheck.checker.counterexamples.traces.queue_changes import multiset_difference
lazy from roamcheck.checker.counterexamples.traces.tracking import (
    TrackedMessage,
    sender_handles_returns,
    track_messages,
)
lazy from roamcheck.checker.counterexamples.wording.line_watch import lines_changing

lazy from ..traces.traps import luck_note
lazy from . import slot_text
lazy from .choices import step_choices
lazy from .dial_text import request_changes
lazy from .fault_text import (
    cut_phrases,
    deferral_changes,
    fault_headline,
    message_changes,
    timer_changes,
)
lazy from .folding import Folding, clipped_line
lazy from .lines import changing_lines, ignoring_line
lazy from .losses import dropped_lines, unsent_lines, without_removed
lazy from .replies import stray_reply_notes
lazy from .rounds import folded_lines, last_truth_steps, round_folds
lazy from .tcp_text import LinkLine, connection_changes, connection_suffix, link_line
lazy from .timer_order import timer_order_notes

# Name prefixes of the state slots whose changes the headlines or `fault_text` already describe.
HIDDEN_SLOTS = (
    *("fallen ", "back ", "blocked ", "live ", "ended ", "recovering "),
    *(LANE, "ends ", "opening "),
    *("(left)", "(crashes)", "(partitions)", "(disconnects)"),
)
HEADLINES = {  # a template for each action, which `action_text` fills in
    "deliver": "{to} receives {consumed}{origin}",
    DELIVER_TOGETHER: "{to} receives {consumed} (several writes){origin}",
    "deliver ended": "{to} receives {consumed}{origin}",
    "deliver again later": "{to} receives {consumed}{origin}; a duplicate stays in flight",
    "return": "{to} learns that {consumed} did not arrive at {from}",
    "notice": "{node} detects that its link to {of} is down",
    "timeout": "{node}: timer {consumed} fires",
    "timeout too early": "{node}: timer {consumed} fires early, while a message is in flight",
    "act": "{node} performs action {consumed}",
    "tell": "{to} receives input {message}",
    "learn": "{node} learns of a connection to {of}",
    "crash": "{who} crashes",
    "restart": "{who} restarts",
    "lose": "{consumed}{route} is lost",
}
FAULT_ACTIONS = (RENEW, "partition", "heal", "disconnect", "relink")  # see `fault_headline`
WEAK_FAIRNESS = "this assumes weak fairness: only a step that stays enabled must happen"
EVENTS = {  # for each action, the handler whose last argument the step consumes
    **dict.fromkeys(fates.DELIVERIES, "receive"),
    **dict.fromkeys(("timeout", "timeout too early"), "timeout"),
    "act": "act",
}


def has_tcp_or_time(model: Model) -> bool:
    """Return whether the model has TCP or clocks, the main reasons to import `fault_text`."""
    return bool(LinkSlots.of(model).live) or model_tick(model) is not None


def has_class_nodes(state: State) -> bool:
    return any(isinstance(v, NodeState) and isinstance(v.node, Snapshot) for v in state)


def may_have_chosen(state: State) -> bool:
    nodes = (value.node for value in state if isinstance(value, NodeState))
    return any(isinstance(node, Snapshot) and node.may_have_chosen() for node in nodes)


@record(frozen=True)
class NodePresenter(Presenter):
    describe: Callable[[Any], object] | None = None  # the user's text for a message
    imports: Callable[[], AbstractContextManager[object]] = nullcontext  # wraps user code
    is_stored: bool = False  # whether to use the wording of JSON, which cannot change
    network: Network | None = field(default=None, compare=False)  # names the keys of budgets
    shorten: Callable[[Any], str] = readable  # formats a value; web pages use a shorter form
    has_arrows: bool = False  # whether a chart shows the way of each message

    @contextmanager
    def rerunning(self) -> Iterator[None]:
        """Return a context for running handlers again, which hides their repeated output."""
        with HandlerOutput().diverted(runs_own_handlers=True), self.imports():
            yield

    def show(self, value: Any) -> str:
        if self.is_stored:
            return display_value(value)
        with self.imports():
            return self.shorten(value)

    def format_message(self, message: Any) -> str:
        return self.description(message) or self.show(message)

    def nodes(self, model: Model, state: State) -> dict[str, Any]:
        slots = zip(model.layout.slots, state, strict=True)
        return {spec.name: value.node for spec, value in slots if isinstance(value, NodeState)}

    def description(self, message: Any) -> str | None:
        if self.describe is None:
            return None
        try:
            with self.imports(), redirect_stdout(StringIO()):  # a print would corrupt exports
                text = self.describe(unpack(message))
                return None if text is None else str(text)
        except (Exception, SystemExit) as error:  # a bad `describe` must not lose the trace
            return f"{display_value(message)} (describe raised {summarize(error)})"

    def failed_input(self, step: Step, before: State, error: Exception) -> Any:
        """Return the message, timer or action that the step was handling when it raised `error`.

        Return None if the step's headline cannot name that input.
        """
        if not isinstance(error, HandlerError) or not isinstance(call := error.source, HandlerCall):
            return None
        arguments = dict(step.arguments)
        node = arguments.get("to") or arguments.get("node")
        if (call.name, call.event) != (node, EVENTS.get(step.action)):
            return None  # a monitor or a synchronous receiver raised
        # The first argument of `receive` is the sender. Another sender means another message.
        if call.event == "receive" and call.arguments[0] != arguments["from"]:
            return None
        # The handler's last argument is the message, timer or action. With immutable nodes and no
        # `describe`, return None for a delivery or timeout, so that the trace shows the whole call.
        has_classes = has_class_nodes(before)
        return call.arguments[-1] if has_classes or self.describe or step.action == "act" else None

    def message(self, step: Step, before: State) -> Any:
        """Return the message or timer that an enabled step consumes, or None."""
        # These steps do not consume the first message of a queue, so get it from the `receive`
        # call.
        if step.action in ("deliver ended", DELIVER_TOGETHER):
            return next(
                args[1] for _, event, args in self.events(step, before) if event == "receive"
            )
        context = step_input(step, before)
        # A delivery consumes the head of its queue. `fairness_class` may name only the connection.
        if step.action == "deliver" and step.footprint.takes is not None:
            return payload(context.head)
        # A fairness class is (action, arguments, message or timer).
        fairness_key: Any = step.fairness_class and step.fairness_class(context)
        # If the key names no input, use the head of the queue from which the step takes.
        if fairness_key is None or fairness_key[2] is None:
            return payload(context.head)
        # A `FlippedName` is a timer's name with a mark that only the fairness check needs.
        return str(fairness_key[2]) if type(fairness_key[2]) is FlippedName else fairness_key[2]

    def events(self, step: Step, before: State) -> Sequence[Event]:
        context = step_input(step, before)
        step.act(context)
        return context.events

    def headline(self, step: TraceStep) -> str:
        """Return the step as a sentence, such as "b receives PING from a"."""
        if "cut" not in step.arguments:
            return self.action_text(step)
        return self.action_text(step) + "".join(cut_phrases(step))

    def action_text(self, step: TraceStep) -> str:
        # A hand-written model may use the same action names for other things. So describe a fault
        # only for a tick or a step with a `fairness_class`: those were compiled from a network.
        may_be_fault = step.action in FAULT_ACTIONS or has_tcp_or_time(step.model)
        may_have_headline = is_tick(step.step) or (step.step.fairness_class and may_be_fault)
        if may_have_headline and (text := fault_headline(step)):
            return text
        arguments = self.shown_arguments(step)
        consumed_slot = step.step.footprint.takes
        show = self.format_message if "from" in arguments else self.show
        message = show(step.consumed)
        if step.step.fairness_class is None:  # a hand-written transition system
            source = "" if consumed_slot is None else step.model.layout.slots[consumed_slot].name
            return f"{step.step} receives {message} from {source}" if source else str(step.step)
        report = f"; {arguments['from']} gets it back" if fates.is_reported(step) else ""
        if (fate := fates.input_fate(step)) == fates.BLOCKED:
            route = self.route(arguments["from"], arguments["to"])
            return f"{message}{route} {fates.FATE_TEXTS[fate]}{report}"
        if fates.is_delivery_to_crashed_node(step.step, step.before):
            origin = self.route(arguments["from"])
            return f"{message}{origin} is lost: {arguments['to']} is down{report}"
        if step.action == "return" and fates.is_crashed(step, arguments["to"]):
            return f"{message} is lost on its way back: {arguments['to']} is down"
        bound = [
            v for k, v in arguments.items() if k not in ("move", "way", "budget", "cut", "when")
        ]
        moment = "at rest: " if "when" in arguments else ""
        if not bound:  # a move that is a function
            return moment + step.action.replace("_", " ")
        if moment or step.step.partial_move:
            return f"{moment}{step.action.removesuffix(MOVE_SUFFIX)}({', '.join(bound)})"
        if step.action == "walk":
            parts = [
                f"{verb} {arguments[verb]}" for verb in ("leaves", "joins") if verb in arguments
            ]
            return f"{arguments['who']} {' and '.join(parts)}"
        if step.action == "notice" and not fates.is_detected(step, arguments["node"]):
            return f"the link to {arguments['of']} goes down at {arguments['node']}'s end"
        values = {"consumed": message, "message": None, **arguments}
        if "from" in arguments:
            values["origin"] = self.route(arguments["from"])
            values["route"] = self.route(arguments["from"], arguments.get("to"))
        if step.action == "tell":  # its argument is the stored text of the message
            inputs = (args for _, event, args in step.events if event == "receive")
            values["message"] = next((self.show(args[1]) for args in inputs), values["message"])
        text = HEADLINES[step.action].format_map(values)
        if LinkSlots.of(step.model).live:
            text += connection_suffix(step, self)
        return text

    def route(self, sender: str, receiver: str | None = None) -> str:
        """Return " from a" or " from a to b" for a headline; "" if a chart's arrow shows the
        route.
        """
        if self.has_arrows:
            return ""
        return f" from {sender}" if receiver is None else f" from {sender} to {receiver}"

    def brief(self, step: TraceStep) -> str:
        """Return the step's sentence as it reads beside a chart."""
        return replace(self, has_arrows=True).sentence(step)

    def timer_badge(self, step: TraceStep) -> str:
        """Return the label that marks a timeout step in a sequence chart."""
        return f"timer {self.show(step.consumed)}"

    def changes(self, step: TraceStep) -> list[SlotChange]:
        stored = replace(self, is_stored=True)
        with self.imports():  # restoring an asyncio program's state runs the user's code
            return stored.differences(replace(step, presenter=stored))

    def displayed_changes(self, step: TraceStep) -> list[SlotChange]:
        with self.imports():
            changes = self.differences(step) if step.error is None else ()
            lines = [*self.choices(step), *self.ignored(step), *self.with_lines(step, changes)]
        if self.network is None or step.time is None or step.error is not None:
            return lines
        with self.rerunning():
            return [*lines, *deferral_changes(step)]

    def ignored(self, step: TraceStep) -> Iterator[SlotChange]:
        """Yield "does nothing", with its last source line, for a handler that had no effect."""
        if step.error is not None or is_tick(step.step) or not has_class_nodes(step.before):
            return
        before, after = (self.nodes(step.model, state) for state in (step.before, step.after))
        # A node whose outgoing queue grew has sent something. Skipping such nodes first may avoid
        # importing `lines`.
        old, new = map(LinkSlots.of(step.model).queues, (step.before, step.after))
        senders = {key[0] for key, queue in new.items() if len(queue) > len(old.get(key, ()))}
        for name, node in before.items():
            is_unchanged = isinstance(node, Snapshot) and node == after[name]
            if not is_unchanged or name in senders or self.is_hidden(name):
                continue
            events = {event for who, event, _ in step.events if who == name}
            if CUT in events or not any(has_handler(node.kind, event) for event in events):
                continue
            # Report only the node that the step addresses. Monitors and bystanders ignore most
            # events.
            is_addressed = name == step.arguments.get("node") or events & {"receive", "returned"}
            # If the runtime has `entry_points`, the handlers are not the user's code, so skip them.
            if is_addressed and not node.kind.__runtime__.entry_points:
                hooks = NetworkHooks.of(self.network)
                with self.rerunning():
                    line = ignoring_line(step, after[name], hooks.hides_file)
                if line:
                    yield SlotChange(name, "does nothing", lines=(line,))

    def with_lines(self, step: TraceStep, changes: Iterable[SlotChange]) -> list[SlotChange]:
        """Return a step's changes, each with the lines of the user's code that have made it."""
        changes = [*changes]
        if not any(each.path for each in changes):  # then `line_watch.py` need not be loaded
            return changes
        of_node = cache(lambda node: self.changing_lines(step, node))
        with self.rerunning():
            return [
                each.made_by(lines_changing(each.path, of_node(each.slot))) if each.path else each
                for each in changes
            ]

    def changing_lines(self, step: TraceStep, node: str) -> list[tuple[str, SourceLine]]:
        """Return (attribute path, source line) for each change to a node in a step, in order."""
        return changing_lines(step, node)

    def choices(self, step: TraceStep) -> list[SlotChange]:
        if not may_have_chosen(step.before):
            return []
        with self.rerunning():
            return [*step_choices(step)]

    def differences(self, step: TraceStep) -> list[SlotChange]:
        """Return the changes of nodes first, then those of channels and other slots."""
        links = LinkSlots.of(step.model)
        histories = history_slots(step.model)
        of_nodes: list[SlotChange] = []
        others: list[SlotChange] = []
        for slot, spec in enumerate(step.model.layout.slots):
            # Channels over tcp are left to `message_changes`, which names their connections.
            is_connection = links.channels.get(slot) in links.live.values()
            if spec.name in histories:
                of_nodes += note_changes(spec.name, step, slot)
            elif isinstance(step.before[slot], NodeState):
                of_nodes += self.slot_changes(step, slot, is_channel=False)
            elif not is_connection and not spec.name.startswith(HIDDEN_SLOTS):
                others += self.slot_changes(step, slot, is_channel=slot in links.channels)
        of_nodes += self.runtime_changes(step)
        if not links.live:
            return [*of_nodes, *self.losses(step), *others]
        return [*of_nodes, *message_changes(step), *self.losses(step), *others]

    def losses(self, step: TraceStep) -> list[SlotChange]:
        """Return a line for each message that a step loses or returns, other than its input."""
        sends = fates.unsent_messages(step.model, step.events)
        if self.is_stored:
            return [*unsent_lines(self, (each for each in sends if each.cause == DISCARDED))]
        return [*dropped_lines(step), *unsent_lines(self, sends)]

    def runtime_changes(self, step: TraceStep) -> list[SlotChange]:
        """Return a step's changes to the nodes' timers and TCP connections."""
        if not has_tcp_or_time(step.model):
            return []
        has_connections = LinkSlots.of(step.model).live
        connections = self.connection_changes(step) if has_connections else ()
        return [*timer_changes(step), *connections]

    def connection_changes(self, step: TraceStep) -> Iterable[SlotChange]:
        return connection_changes(step)

    def link_line(self, step: TraceStep) -> LinkLine | None:
        return link_line(step)

    def slot_changes(self, step: TraceStep, slot: int, is_channel: bool) -> Iterator[SlotChange]:
        """Yield the changes of one slot, without the message that the headline names."""
        spec = step.model.layout.slots[slot]
        arguments = step.arguments
        old, new = step.before[slot], step.after[slot]
        is_source = spec.name == f"{arguments.get('from')}→{arguments.get('to')}"
        is_taken = is_source and step.action == "deliver" and not is_same(old, new)
        # Ignore the countdowns that messages carry in timed mode.
        if type(old) is tuple and type(new) is tuple:
            old, new = tuple(map(payload, old)), tuple(map(payload, new))
        # Drop the consumed message from `old`. It is the head of the slot that the step `takes`
        # from; any other delivery may remove it from any position.
        if isinstance(old, tuple) and (slot == step.step.footprint.takes or is_taken):
            position = 0 if slot == step.step.footprint.takes else index_of(old, step.consumed)
            old = old[:position] + old[position + 1 :]
        if is_channel and isinstance(old, tuple) and old and not self.is_stored:
            old = without_removed(step, slot, old)  # `losses` describes the removed messages
        if is_same(old, new):
            return iter(())
        name = spec.name if is_channel or isinstance(new, NodeState) else display_slot(spec.name)
        show = self.format_message if is_channel else self.show
        if spec.requester:
            return self.request_changes(step, name, old, new)
        if is_channel and type(old) is tuple and type(new) is tuple and not self.is_stored:
            ends = LinkSlots.of(step.model).channels[slot]
            if not [*multiset_difference(old, new)]:
                return (sending(*ends, show(each)) for each in multiset_difference(new, old))
        # Only a slot whose append function is `extend` keeps FIFO order.
        if isinstance(old, tuple) and spec.append is not extend:
            texts = diff_multiset(old, new, show)
        elif is_channel and self.describes_messages(step.before):
            texts = diff_queue(old, new, show)
        else:
            return slot_differences(name, old, new, self.is_stored)
        return (SlotChange(name, text) for text in texts)

    def request_changes(
        self, step: TraceStep, slot: str, old: Any, new: Any
    ) -> Iterator[SlotChange]:
        return request_changes(step, slot, old, new)

    def describes_messages(self, state: State) -> bool:
        """Return whether `description` may have a text for the messages of this state."""
        return bool(self.describe)

    def slot_lines(self, value: Value) -> list[str]:
        """Format one state variable in full: a node, the remaining budget or a channel."""
        return slot_text.value_lines(self, value)

    def labelled_slot_lines(
        self, spec: SlotSpec, value: Value, connection_text: Callable[[int], str] = str
    ) -> list[str]:
        return slot_text.labelled_lines(self, spec.name, value, connection_text)

    def notes(self, trace: Trace) -> list[str]:
        notes = [WEAK_FAIRNESS] if self.network and trace.cycle_row is not None else []
        if notes and (names := {s.action for s in trace.model.steps if s.strong_class}):
            notes = [f"this assumes strong fairness of {', '.join(sorted(names))} only"]
        if notes and any(step.draws for step in trace.model.steps):
            notes += trace.remembered(
                ("luck", trace.property, trace.loop_start), partial(self.luck_notes, trace)
            )
        has_timeout = any(EVENTS.get(step.action) == "timeout" for step in trace.steps)
        if self.network and has_timeout and trace.time is None:
            with self.rerunning():
                notes += timer_order_notes(trace)
        if not LinkSlots.of(trace.model).live:
            return notes
        return [*stray_reply_notes(trace), *notes]

    def luck_notes(self, trace: Trace) -> list[str]:
        # Steps outside the trace may raise, or need another build. The trace must print anyway.
        with suppress(Exception), self.rerunning():
            return [*filter(None, [luck_note(trace.unfolded)])]
        return []

    def messages(self, trace: Trace) -> list[TrackedMessage]:
        initial = trace.vectors[0]
        is_returnable = sender_handles_returns(self.nodes(trace.model, initial))
        track = partial(track_messages, trace.model, initial, trace.steps, is_returnable)
        messages = [*map(copy, trace.remembered("messages", track))]  # web pages modify them
        for message in messages:
            message.description = self.description(message.payload)
        return messages

    def places(self, trace: Trace) -> list[str]:
        if self.network is None:
            return []
        declared = declared_properties(self.network)
        functions = next((each for name, (_, each) in declared if name == trace.property), ())
        return property_places(functions, NetworkHooks.of(self.network).hides_file)

    def clues(self, trace: Trace) -> tuple[Clue, ...]:
        return find_clues(trace, lambda: self.investigation(trace))

    def investigation(self, trace: Trace) -> Investigation:
        return Investigation(trace, NetworkHooks.of(self.network).hides_file)

    def explain(self, trace: Trace) -> str:
        start = map(escape_controls, self.start_lines(trace))
        if trace.shows_every_step:
            return "\n".join([*start, joined(trace, map(self.step_lines, trace.merged_steps))])
        rounds, draft = self.round_folds(trace)
        if not rounds and trace.length <= VERY_LONG:
            draft = [[*self.step_lines(step)] for step in trace.merged_steps]
        if trace.length > VERY_LONG or not fits(draft):  # a short trace need not load the module
            folding = Folding(trace, self.step_lines, rounds, draft)
            if folding.hides_repetitions():
                text = joined(trace, [*folding.lines()], conclusion(trace, clipped_line))
                return "\n".join([*note_lines(UNFOLDING), *start, text])
            draft = folding.draft
        return "\n".join([*(note_lines(UNFOLDING) if rounds else ()), *start, joined(trace, draft)])

    def focus(self, trace: Trace) -> tuple[str, Sequence[int]]:
        with self.rerunning():
            return "", last_truth_steps(trace) if self.has_rounds(trace) else ()

    def has_rounds(self, trace: Trace) -> bool:
        return self.network is not None and trace.time is not None

    def natural_folds(self, trace: Trace) -> Sequence[Fold]:
        with self.rerunning():
            folding = Folding(trace, self.step_lines, *self.round_folds(trace))
            return folding.page_folds(folding.hides_repetitions())

    def round_folds(self, trace: Trace) -> tuple[Sequence[Fold], Sequence[Sequence[str]]]:
        """Return the timer rounds to hide and, if there are any, each step's remaining lines."""
        if not self.has_rounds(trace):
            return (), ()
        with self.rerunning():
            rounds = round_folds(trace)
        return rounds, [*folded_lines(trace, rounds)] if rounds else ()

    def start_lines(self, trace: Trace) -> list[str]:
        """Return the lines of step 0: the initial state, and any messages lost during `start`."""
        lost = self.start_losses(trace)
        if len(trace.model.initial_states) == 1:
            return ["   0  the nodes start", *lost] if lost else []
        return [*slot_text.initial_lines(self, trace, may_have_chosen(trace.vectors[0])), *lost]

    def start_losses(self, trace: Trace) -> list[str]:
        sends = fates.unsent_at_start(trace.model, trace.vectors[0])
        return [f"{INDENT}{line}" for line in unsent_lines(self, sends)]


@cache
def presenter_class(runtime: Runtime) -> type[NodePresenter]:
    """Return the presenter class for networks whose nodes run on this `Runtime`."""
    return CheckerHooks.of(runtime).presenter(NodePresenter)
