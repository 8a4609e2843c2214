"""Show a trace file as it was recorded. This needs no model, and executes nothing."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from roamcheck.checker.counterexamples.wording.display import display_violation
from roamcheck.checker.support.text import plural
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.checker.verdicts.verdict import NONTERMINATION
from roamcheck.model.network import TERMINATES
from roamcheck.nodes.support.quoting import printable
lazy from roamcheck.spec.messages import describe

from .recording import RecordedStep, Recording

NOT_EXECUTED = "these steps were read from the file, and not executed"


def step_line(step: RecordedStep) -> str:
    text = f"{step.number:4}  {step}"
    if step.message is not None:
        text += f"  {describe(step.message)}"
    if step.ticks:
        text += f"  after {plural(step.ticks, 'tick')}"
    return printable(text)


def ending_lines(recording: Recording, remark: str) -> Iterator[str]:
    """Yield a line for the recorded cycle and one for the violation, which `remark` qualifies."""
    header = recording.header
    if header.loop is not None:
        yield f"recorded cycle: steps {header.loop + 1}–{header.length}"
    if header.violation is not None:
        name = printable(str(header.property))
        if name == "rests" and header.violation.conjunct == NONTERMINATION:
            name = TERMINATES  # a user's own property may be called "rests" too
        shown = display_violation(header.violation)
        if shown.conjunct != NONTERMINATION and name != NO_EXCEPTION:
            # The file does not tell whether this text says what should hold or what went wrong.
            shown = replace(shown, conjunct=f'it fails at the check "{shown.conjunct}"')
        yield f"recorded violation of {name}, {remark}: {shown}"


def title_line(recording: Recording) -> str:
    return f"{printable(recording.subject)}: {plural(len(recording.steps), 'recorded step')}"


def unexecuted_text(recording: Recording, only: int | None = None) -> str:
    """Return every step, or `only` the step with that number, and then the violation."""
    steps = [step_line(step) for step in recording.steps if only in (None, step.number)]
    ending = ending_lines(recording, "not confirmed")
    return "\n".join([title_line(recording), *steps, *ending, NOT_EXECUTED])
