"""`Presenter`: the wording of a trace, which each family of models supplies."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

from roamcheck.checker.core.support.text import escape_controls, wrap_words
from roamcheck.checker.core.verdicts.failures import (
    INDENT,
    Cause,
    summarize,
)
from roamcheck.checker.core.wording.changes import SlotChange, display_value
from roamcheck.checker.core.wording.published import message_data, message_kind
from roamcheck.model.compiler.execution import Event
from roamcheck.model.interface import Model, SlotSpec, State, Step, Value
from roamcheck.nodes.errors import HandlerError

from .marks import marked_lines
from .trace import Trace, TraceStep

if TYPE_CHECKING:
    from roamcheck.checker.core.verdicts.deviation import DeviationText

    from .connection_events import End
    from .tracking import Decoded, TrackedMessage

# In rows of 80 columns, whatever the terminal, so that everybody sees the same steps.
MAX_ROWS = 100  # of a trace that is shown whole
UNFOLDING = "roamcheck replay --to steps shows each step in full"


def rows(lines: Iterable[str]) -> int:
    return sum(len(wrap_words(line, 80, INDENT)) for line in lines)


def numbers_of(run: Sequence[TraceStep]) -> range:
    """Return the numbers of consecutive steps, of which the first may stand for several ticks."""
    return range(run[0].number - run[0].count + 1, run[-1].number + 1)


class Fold(NamedTuple):
    """Consecutive steps that are shown as one line."""

    steps: range  # their numbers
    text: str
    changes: tuple[str, ...] = ()  # what they do in all

    def lines(self) -> list[str]:
        return [f"   …  {self.text}", *(INDENT + change for change in self.changes)]


class Presenter(ABC):
    """Describes the states and steps of one family of models."""

    def lookahead(self) -> int:
        return 50  # states, in which `Trace.text` seeks the critical step

    @abstractmethod
    def nodes(self, model: Model, state: State) -> dict[str, Any]:
        """Return the nodes in `state` by name; a class node is a Snapshot."""

    @abstractmethod
    def message(self, step: Step, before: State) -> Any:
        """Return the message or timer that an enabled step consumes, or None."""

    @abstractmethod
    def headline(self, step: TraceStep) -> str:
        """Return the step as a sentence."""

    @abstractmethod
    def changes(self, step: TraceStep) -> Sequence[SlotChange]:
        """Return what the step changed."""

    @abstractmethod
    def slot_lines(self, value: Value) -> Iterable[str]:
        """Format the value of one state variable in full."""

    @abstractmethod
    def messages(self, trace: Trace) -> list[TrackedMessage]:
        """Return every message of the trace with its fate, in the order of sending."""

    def displayed_changes(self, step: TraceStep) -> Sequence[SlotChange]:
        """Return the step's choices and changes for display. JSON has `changes` instead."""
        return step.changes

    def choices(self, step: TraceStep) -> Sequence[SlotChange]:
        """Return what the step's calls of `choose` returned."""
        return ()

    def labelled_slot_lines(
        self, spec: SlotSpec, value: Value, connection_text: Callable[[int], str] = str
    ) -> Iterable[str]:
        """As `slot_lines`, also for a value that only its slot's label explains.

        `connection_text` names a tcp connection by the number that it has in this slot.
        """
        return self.slot_lines(value)

    def notes(self, trace: Trace) -> Sequence[str]:
        """Return the remarks below a counterexample."""
        return ()

    def deviation_texts(self, trace: Trace) -> Sequence[DeviationText]:
        """Return a sentence for each of `trace.deviations` that its steps reach."""
        return ()

    def has_rounds(self, trace: Trace) -> bool:
        """Return whether the trace is one of plain nodes on a clock, as `news.py` requires."""
        return False

    def natural_folds(self, trace: Trace) -> Sequence[Fold]:
        """Return the runs of steps that the reader of a page can skip."""
        return ()

    def focus(self, trace: Trace) -> tuple[str, Sequence[int]]:
        """Return the event at fault, if any, and the steps that a folded trace must show."""
        return "", ()

    def advised_deviations(self, trace: Trace) -> int | None:
        """Return the K for `check --deviations`, if a note on this counterexample advises one."""
        return None

    def silenced_timers(self, trace: Trace) -> Sequence[str]:
        """Return what a trace owes to the bounds of programs; see `Trace.silenced_timers`."""
        return ()

    def tasks(self, trace: Trace, position: int) -> Sequence[Mapping[str, Any]]:
        """Return the tasks of programs after `position` steps; see `Trace.tasks`."""
        return ()

    def node_tasks(self, trace: Trace, position: int, node: str) -> Sequence[str]:
        """Return the lines on a node's tasks that follow its state."""
        return ()

    def waiting_lines(self, trace: Trace) -> list[str]:
        """Return who waits for what in a hang."""
        return []

    def exit_cause(self, step: TraceStep) -> Cause | None:
        """Return the caught exception that has made a node exit, in a step that raises."""
        return None

    def opened_connections(self, step: TraceStep) -> list[list[End]]:
        """Return the ends of each tcp connection that a step opens."""
        from .connection_events import opened_connections

        return opened_connections(step)

    def is_late(self, step: TraceStep) -> bool:
        """Return whether to remark that a message arrives on a connection that has ended."""
        return step.action == "deliver ended"

    def following(self, trace: Trace, previous: TraceStep | None, step: TraceStep) -> TraceStep:
        """Return `step`, with what its wording needs of its trace, which is still being built."""
        return step

    def hidden_output(self, trace: Trace) -> str:
        """Return what the nodes print in a trace, if replaying it has not shown that."""
        return ""

    def events(self, step: Step, before: State) -> Sequence[Event]:
        """Return the handler calls of an enabled step, if the wording depends on them."""
        return ()

    def failed_input(self, step: Step, before: State, error: Exception) -> Any:
        """Return what a step that raises consumes, or None to show the handler's call instead."""
        return None

    def failed_headline(self, step: TraceStep) -> str | None:
        """Return the headline of a step that raises, or None if that needs its unknown input."""
        return None if step.consumed is None else self.headline(step)

    def sentence(self, step: TraceStep) -> str:
        """Return the headline, and say if the step raises."""
        if (error := step.error) is None:
            return self.headline(step)
        raises = f"raises {summarize(error).partition(':')[0]}"  # the summary is "Type: message"
        if headline := self.failed_headline(step):
            return f"{headline} and {raises}"
        return f"{error.call if isinstance(error, HandlerError) else step.step} {raises}"

    def description(self, message: Any) -> str | None:
        """Return the user's own text for a message, if there is one."""
        return None

    def format_message(self, message: Any) -> str:
        """Return a message as traces show it."""
        return self.description(message) or display_value(message)

    def message_title(self, message: Any, sender: str, receiver: str) -> str | None:
        """Return a few words for a message whose text is too long to quote, if there are any."""
        return None

    def is_greeting(self, message: Any) -> bool:
        """Return whether a message only sets up its connection, as Redis's HELLO does."""
        return False

    def decodings(self, trace: Trace) -> Mapping[int, Decoded]:
        """Return the messages that mean more than their values show, by index in `messages`."""
        return {}

    def participants(self, trace: Trace) -> list[str]:
        """Return the lifelines of a sequence diagram."""
        return [n for n in self.nodes(trace.model, trace.vectors[0]) if not self.is_hidden(n)]

    def is_hidden(self, name: str) -> bool:
        """Return whether a node or another slot belongs to a library; see `NetworkHooks`."""
        return False

    def reworded(self, step: TraceStep, changes: list[SlotChange]) -> list[SlotChange]:
        """Return a step's changes without a library's bookkeeping."""
        return changes

    def shown_arguments(self, step: TraceStep) -> dict[str, str]:
        """Return the step's arguments, without the names of hidden nodes."""
        return step.arguments

    def move_kind(self, step: TraceStep) -> str | None:
        """Return a move's name in the cause of a failure; None if any run has such a step."""
        return step.action

    def transmitted(self, step: TraceStep) -> Any:
        """Return the message that the step takes off a link, or None."""
        return step.consumed if {"from", "to"} <= step.arguments.keys() else None

    def message_record(self, message: Any) -> Any:
        """Return a consumed message as `replay --json` prints it."""
        return message_data(message) if message_kind(message) else display_value(message)

    def is_exported(self, record: object, name: str) -> bool:
        """Return whether a dataclass field appears in ITF."""
        return True

    def itf_field(self, record: object, name: str) -> dict[str, Any] | None:
        """Return a dataclass field in ITF if it needs a special encoding, otherwise None."""
        return None

    def source_lines(self, step: Step, before: State) -> str:
        """Return the lines of a published algorithm that the step executes, if there is one."""
        return ""

    def step_lines(self, step: TraceStep) -> Iterator[str]:
        """Yield the step's headline and changes."""
        span = f" (steps {step.number - step.count + 1}–{step.number})" if step.count > 1 else ""
        yield f"{step.label:>4}  {step}{span}"
        yield from (f"{INDENT}{change}" for change in step.displayed_changes)

    def violation_sentence(self, trace: Trace) -> str | None:
        """Return what goes wrong in plain words, if the property's meaning is known."""
        return None

    def recurrence(self, trace: Trace) -> str | None:
        """Return a remark if the violation recurs although the trace is finite."""
        return None

    def places(self, trace: Trace) -> list[str]:
        """Return `Trace.places` for a violation without a traceback."""
        return []

    def summary(self, trace: Trace) -> str:
        """Return the trace without the details that need `-v`."""
        return str(trace)

    def explain(self, trace: Trace) -> str:
        """Return the whole trace as text."""
        return self.join(trace, [self.step_lines(step) for step in trace.merged_steps])

    def join(
        self, trace: Trace, steps: Sequence[Iterable[str]], conclusion: Sequence[str] = ()
    ) -> str:
        """Join the text of each step, and add the cycle marker and the conclusion.

        `steps` has the lines of each of `trace.merged_steps`, in which one entry may stand for
        `count` ticks. A `conclusion` takes the place of the trace's own.
        """
        lines: list[str] = []
        cycle_row = trace.cycle_row
        for row, (step, step_lines) in enumerate(zip(trace.merged_steps, steps, strict=False)):
            if row == cycle_row:
                lines.append(f"     ---- cycle: {trace.repetition} ----")
            is_marked = trace.marked_step in numbers_of([step])
            lines += marked_lines(step.number, [*step_lines]) if is_marked else step_lines
        return "\n".join(map(escape_controls, [*lines, *(conclusion or trace.conclusion())]))
