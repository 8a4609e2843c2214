"""Hold the data of the *closing block*, the summary that ends the output of a run.

The block gives the verdict, its cause, its limits and the command to run next. It comes last
because a terminal shows the end of the output. Each kind of result supplies an `Ending`, and
`checker/counterexamples/wording/closing.py` lays that out for commands, pytest and Python.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import StrEnum
from typing import Any, NamedTuple, Protocol

from roamcheck.checker.support.text import shell_command

from .exit_code import ExitCode


class Word(StrEnum):
    """The first word of a closing block, from the worst to the best."""

    FAILED = "FAILED"
    UNDECIDED = "UNDECIDED"
    NOT_PASSED = "NOT PASSED"  # only for warnings that strict mode has refused
    MEASURED = "MEASURED"  # nothing was judged
    PASSED = "PASSED"

    @classmethod
    def of(cls, code: ExitCode, *, has_failed: bool = False, is_refused: bool = False) -> Word:
        """Return the word for an exit code. A confirmed failure is FAILED even after Ctrl-C."""
        if has_failed or code is ExitCode.VIOLATED:
            return cls.FAILED
        if code is ExitCode.HOLDS:
            return cls.PASSED
        return cls.NOT_PASSED if is_refused and code is ExitCode.UNDECIDED else cls.UNDECIDED

    @property
    def exit_code(self) -> ExitCode:
        """The exit code that normally goes with this word."""
        if self is Word.FAILED:
            return ExitCode.VIOLATED
        return ExitCode.HOLDS if self in (Word.PASSED, Word.MEASURED) else ExitCode.UNDECIDED


class Command(NamedTuple):
    """A command for the user to run next. `purpose` reads "to …", or is empty if it is obvious."""

    line: str
    purpose: str = ""

    @classmethod
    def of(cls, *arguments: object, purpose: str = "") -> Command:
        """Return the command `roamcheck ARGUMENTS`."""
        return cls(shell_command("roamcheck", *arguments), purpose)


class Citation(NamedTuple):
    """A quoted statement of the code under test, with what it computed in one step."""

    place: str  # "FILE:LINE", or a line of a paper
    source: str
    remark: str = ""  # the outcome of a test, and the values of the operands

    def reference(self) -> tuple[str, range] | None:
        """Return a title and line numbers to print instead of the source, unless `-v` is given."""
        return None


class Clue(NamedTuple):
    """A fact about one step of a counterexample, which helps to find the mistake.

    Attributes:
        kind: "route", "fate", "write", "send" or "timer".
        step: The step's number in the trace. Step 0 is the start of the nodes.
        lines: The statements concerned, in the order in which they have run.
    """

    kind: str
    step: int
    text: str
    lines: tuple[Citation, ...] = ()

    @property
    def label(self) -> str:
        return f"step {self.step}" if self.step else "at start"

    def to_json(self) -> dict[str, Any]:
        return self._asdict() | {"lines": [line._asdict() for line in self.lines]}


class Counterexample(Protocol):
    """The part of a `Trace` that an ending shows."""

    @property
    def clues(self) -> Sequence[Clue]: ...

    def places(self) -> Sequence[str]: ...


class Ending(NamedTuple):
    """The data of a closing block.

    Attributes:
        headline: What follows the word, such as "lock: 2 hold; all 40 states explored".
        cause: Why the run did not pass, in one sentence.
        places: The lines of the user's code that the cause concerns, each as "FILE:LINE …".
        facts: The further rows. Each is a `Fact`, or a plain string that is shown as a note.
        commands: What to run next, the best first.
        shown_commands: How many of the commands are shown without `-v`.
        refused: The codes of the warnings that strict mode has refused.
        exit_code: The command's exit code. It is pointed out if it differs from `word.exit_code`.
        exit_reason: Why the two codes differ. Empty if the code explains itself, as 130 does.
        clues: How the counterexample came about.
        has_counterexample: Whether a trace shows the failure, so that search limits do not matter.
        violated: The violated properties. They are listed unless a fact "violated" is in the block.
        aside: The labels of the facts to print above the verdict, since they are not its cause.
    """

    word: Word
    headline: str
    cause: str = ""
    places: Sequence[str] = ()
    facts: Sequence[str] = ()
    commands: Sequence[Command] = ()
    shown_commands: int = 1
    refused: Sequence[str] = ()
    exit_code: ExitCode | None = None
    exit_reason: str = ""
    clues: Sequence[Clue] = ()
    has_counterexample: bool = False
    violated: Sequence[str] = ()
    aside: Sequence[str] = ()

    def matching_exit_code(self) -> Ending:
        """Return the ending with UNDECIDED instead of PASSED, if the exit code is not 0.

        The code may be set after the word, by Ctrl-C or an error. CI sees only the code, so a
        reader of the log must not be told of a pass.
        """
        if self.word is not Word.PASSED or not self.exit_code:
            return self
        # Exit code 3 goes with UNDECIDED, so it gets no row that could give its reason.
        reason = self.exit_reason if self.exit_code is ExitCode.UNDECIDED else ""
        return self._replace(word=Word.UNDECIDED, cause=self.cause or reason)

    def showing(self, trace: Counterexample) -> Ending:
        """Return the ending with the places and the clues of its counterexample."""
        return self._replace(places=trace.places(), clues=trace.clues, has_counterexample=True)

    def adding(self, *facts: str, commands: Sequence[Command] = ()) -> Ending:
        return self._replace(facts=(*self.facts, *facts), commands=(*self.commands, *commands))
