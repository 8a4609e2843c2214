"""Let old trace files replay although later bug fixes have changed some of their steps.

A trace file stores each step's label and a hash of the state after it. These functions rebuild the
label or state that an earlier release would have stored.

For example, states now have several lanes between two nodes if needed. Earlier releases had only
one.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from itertools import islice, permutations, product
from typing import Any

from roamcheck.checker.counterexamples.traces.links import LinkSlots
from roamcheck.checker.counterexamples.traces.stored.network_format import lane_count
from roamcheck.checker.counterexamples.traces.stored.recording import RecordedStep
from roamcheck.checker.counterexamples.traces.trace import TraceStep
from roamcheck.model.compiler.channels import with_payload
from roamcheck.model.compiler.dialling import Dial, make_request, sends_of
from roamcheck.model.compiler.moves import MOVE_SUFFIX, NAMELESS
from roamcheck.model.interface import Disabled, Model, State, Step, fire, step_input
from roamcheck.nodes.sends import Close, Open
lazy from roamcheck.spec.messages import Filters

from .digests import without_unhashed
lazy from .aodv_corrections import CORRECTION, former_aodv_state
lazy from .scenario_traces import FILTERS_VERSION, LISTED_FILTERS

CROSSING = "a dial that crosses another one makes a second connection, and is no longer dropped"
SILENCE = "a partition times out only the end of a connection that awaits an acknowledgement"
MAX_ORDERS = 1_000


def slots_beyond(model: Model, lanes: int) -> frozenset[int]:
    """Return the positions in a state that would not exist if the model had only `lanes` lanes."""
    slots = LinkSlots.of(model)
    bookkeeping = [slots.ends, slots.openings] if lanes == 1 else []
    return frozenset().union(*slots.lanes[lanes:], *bookkeeping)


def single_lane_states(model: Model, state: State) -> Iterator[State]:
    """Yield the forms that `state` may have had in releases with only one lane.

    There, requests to open or close a link named no connection, and ended connections were listed
    by age.
    """

    def plain(dial: Dial) -> Dial:
        return Close(dial.other) if isinstance(dial, Close) else Open(dial.other)

    ended = LinkSlots.of(model).ended
    options: list[Any] = []
    values: Any = state
    for slot, spec in enumerate(model.layout.slots):
        value = values[slot]
        if spec.requester:
            value = tuple(with_payload(r, make_request([*map(plain, sends_of(r))])) for r in value)
        options.append(permutations(value) if slot in ended else [value])
    return islice(product(*options), MAX_ORDERS)


def with_timeouts(model: Model, state: State) -> State:
    """Return `state` with "timeout" in place of "silence" as the cause of ended connections.

    In older releases, a partition made both ends of a connection time out.
    """

    def former(ended: Any) -> Any:
        return (
            replace(ended, cause="timeout") if getattr(ended, "cause", "") == "silence" else ended
        )

    slots = LinkSlots.of(model).ended
    values: Any = state
    return tuple(tuple(map(former, v)) if slot in slots else v for slot, v in enumerate(values))


def had_label(step: Step, recorded: RecordedStep) -> bool:
    """Return whether an earlier release may have recorded this step under that label.

    Moves used to share labels, and sets in a message were printed in hash order. That order also
    numbered the alternatives (`way`) of a handler that iterates over a set.
    """
    # Every `partial` had the same action, and its position in place of its bound arguments.
    if step.partial_move and recorded.kind == NAMELESS:
        unbound = step.arguments[step.partial_move.bound :]
        arguments = ("move", step.partial_move.position), *unbound
        step = replace(step, action=NAMELESS, arguments=arguments)
    # An old label may lack `MOVE_SUFFIX` and the "move" argument, which were added to tell moves
    # apart.
    if step.action.removesuffix(MOVE_SUFFIX) != recorded.kind:
        return False
    # Sorting the characters of a text makes the order of a set's items irrelevant.
    current, stored = (
        {
            key: sorted(text) if "frozenset(" in text else text
            for key, text in arguments
            if key != "way"
        }
        for arguments in (step.arguments, recorded.arguments)
    )
    if "move" not in stored:
        current.pop("move", None)
    return current == stored


def former_states(executed: TraceStep) -> Iterator[tuple[State, str]]:
    """Yield each state that an earlier release may have reached by this step, for old traces.

    Each comes with a description of the bug fix that has changed the step since.
    """
    if executed.error is not None:
        return
    step = executed.step
    state = list(executed.after)
    # Run the step again to see what it sent, by slot, before that was merged into queues.
    context = step_input(step, executed.before)
    step.act(context)
    # Link requests used to be appended to their queue as they came, without merging.
    for slot, spec in enumerate(executed.model.layout.slots):
        if spec.requester:
            queue: Any = executed.before[slot]
            # A "relink" step that changed this queue has served its first request.
            if step.action == "relink" and context.get(slot, queue) != queue:
                queue = queue[1:]
            state[slot] = (*queue, *context.sent.get(slot, ()))
    yield (
        tuple(state),
        "a redial reopens the link; repeated requests and a crashed node's are dropped",
    )
    # A move that is given as a function used to leave the budget of moves unchanged.
    if step.cost is not None:
        # A cost is (the budget's slot, the function that charges it).
        budget, _ = step.cost
        state[budget] = executed.before[budget]
        yield tuple(state), "a function move counts against `moves` and `at_most`"
    if lane_count(executed.model) > 1:
        yield from ((old, CROSSING) for old in single_lane_states(executed.model, executed.after))
    yield with_timeouts(executed.model, executed.after), SILENCE
    yield from former_protocol_states(executed)


def former_protocol_states(executed: TraceStep) -> Iterator[tuple[State, str]]:
    """Do as `former_states`, for the fixes in the bundled protocols that a network may run."""
    model = executed.model
    step = executed.step
    if (former := former_aodv_state(model, step, executed.before)) is not None:
        yield former, CORRECTION
    # The repair acts as it used to if the message that it takes lacks the newer fields.
    if (queue := step.footprint.takes) is not None:
        before = list(executed.before)
        before[queue] = without_unhashed(before[queue])
        if not isinstance(after := fire(model, step, tuple(before)), Disabled):
            is_filters = isinstance(executed.message, Filters)
            yield after, FILTERS_VERSION if is_filters else LISTED_FILTERS
