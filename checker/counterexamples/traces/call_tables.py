"""Show the clients' operations in a trace as a table of calls and returns.

Clients report each call and return as a *note* to a `History`, a monitor node that compares them
with a sequential specification. The monitor forgets calls that have returned, so this module
recovers the notes by running the trace's steps again.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from roamcheck.checker.counterexamples.wording.changes import SlotChange
from roamcheck.model.history import Call, Failure, Return, client_text, values_in
from roamcheck.model.interface import State, step_input
from roamcheck.model.support.text import stable_repr
from roamcheck.nodes.snapshot import unpack

from .fates import ExecutedStep


def notes(step: ExecutedStep, slot: int) -> list[Any]:
    """Return the notes that a step sends to the monitor at `slot` of the state, in order."""
    if step.error is not None:
        return []
    context = step_input(step.step, step.before)
    step.step.act(context)
    return [unpack(call[1]) for call in context.sent.get(slot, ()) if call[0] == "noted"]


def note_changes(name: str, step: ExecutedStep, slot: int) -> Iterator[SlotChange]:
    """Yield a line for each of a step's notes, in place of the changes of the monitor."""
    for note in notes(step, slot):
        if isinstance(note, Call):
            yield SlotChange(name, f"{client_text(note.client)} calls {note.operation_text()}")
        else:
            yield SlotChange(name, f"{client_text(note.client)} returns {stable_repr(note.value)}")


@dataclass
class Operation:
    """A row of the table: one call and its return. Step 0 is the start of the nodes."""

    client: str
    call: Call | None  # None for a return without a call
    first: int
    last: int | None = None  # None unless it returns
    result: str = ""
    remark: str = "pending"

    def cells(self) -> tuple[str, str, str, str]:
        """Return the call, the result, the steps and the remark."""
        call = "?" if self.call is None else self.call.operation_text()
        if self.last is None:
            return call, "", f"from step {self.first}", self.remark
        span = f"step {self.last}" if self.first == self.last else f"steps {self.first}–{self.last}"
        return call, f"→ {self.result}", span, self.remark


class Operations:
    """Pairs the calls with their returns."""

    def __init__(self) -> None:
        self.rows: list[Operation] = []
        self.pending: dict[str, Operation] = {}  # by the `repr` of the client

    def add(self, note: Call | Return, number: int) -> Operation:
        """Record a note of step `number`, and return its row."""
        key = stable_repr(note.client)
        row = self.pending.pop(key, None)
        if isinstance(note, Call):
            if row is not None:
                row.remark = "abandoned"
            row = self.pending[key] = Operation(client_text(note.client), note, number)
            self.rows.append(row)
            return row
        if row is None:
            row = Operation(client_text(note.client), None, number)
            self.rows.append(row)
        row.last = number
        row.result = stable_repr(note.value)
        row.remark = ""
        return row


def operations(
    slot: int, states: Sequence[State], steps: Sequence[ExecutedStep]
) -> list[Operation]:
    """Return the operations in the order of their calls, up to the step in which one fails.

    Operations made in a node's `start` method are listed only if they are pending or fail.
    """

    def monitor(number: int) -> Any:
        state: Any = states[number][slot]
        return state.node.restore()

    table = Operations()
    for call in sorted(values_in(monitor(0).pending), key=repr):
        table.add(call, 0)
    for number in range(len(states)):
        failure: Failure | None = monitor(number).failure
        if number:
            words = notes(steps[number - 1], slot)
        else:
            words = [word for word in (failure.call, failure.returned) if word] if failure else []
        rows = [table.add(word, number) for word in words]
        if failure is not None:
            blame(failure, rows)
            break
    return table.rows


def blame(failure: Failure, rows: list[Operation]) -> None:
    """Note the expected result on the failed operation's row, if exactly one row matches it."""
    returned = failure.returned
    wanted = client_text(returned.client), repr(failure.call), stable_repr(returned.value)
    matches = {id(row): row for row in rows if (row.client, repr(row.call), row.result) == wanted}
    if len(matches) == 1:
        matches.popitem()[1].remark = failure.expectation()


def call_table(slot: int, states: Sequence[State], steps: Sequence[ExecutedStep]) -> list[str]:
    """Return aligned lines such as "c1  get('x') → None  steps 6–9  must return 1"."""
    rows = [(row.client, *row.cells()) for row in operations(slot, states, steps)]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return ["{}  {} {}  {}  {}".format(*map(str.ljust, row, widths)).rstrip() for row in rows]
