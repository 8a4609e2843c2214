"""Decide which warnings fail a run under `--strict`. The user can excuse some with `--accept`.

The command line, the Python API, pytest and reports on stored results all ask `Gate`, so they give
the same answer.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Any

from roamcheck.checker.support.facts import Fact, labelled
from roamcheck.checker.support.text import shell_command, wrap_words
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.support.records import record
from roamcheck.nodes.warning_codes import Code, CodedWarning, Effect

from .exit_code import ExitCode

NOT_STRICT = "would fail --strict"
OR_ACCEPT = "or accept"  # the label of the row that suggests `--accept`
# The advice on how to get rid of a warning, by its code. Most other warnings need no entry, because
# their own text ends with the advice.
REMEDIES = {
    Code.VACUOUS: "add the move, fault or node that puts the property to the test",
    Code.UNMATCHED_PROPERTY: "correct the annotation, or add such a node",
    Code.PROPERTY_PARAMETER: "correct the property's parameters",
    Code.UNUSED_MOVE: "correct the links or the earlier moves, or remove the move",
    Code.UNUSED_SETTING: "add what the setting needs, or remove it",
    Code.TIGHT_BOUND: "raise the capacity, or loosen the constraint",
    Code.NEVER_RESTS: "stop any endless exchange of messages",
    Code.PROCESS_STATE: "pass the value to the node, and keep it there",
    Code.PARTIAL_GRAPH: "build all nodes and links from `graph`",
    Code.DIRECTED_GRAPH: "pass an undirected graph",
    Code.UNFINISHED_RUN: "make the protocol stop, or raise the limit that is named",
    Code.NEVER_JUDGED: "let some run do what the property needs",
    Code.UNUSED_FUNCTION: "let some run call it, or remove it",
    Code.MISSING_SOURCE: "put the model into a file",
    Code.MISPLACED_SETTING: "move or remove the setting",
    Code.NATIVE_CALL: "make that call from Python, or stub it",
    Code.DROPPED_ROUTE: "keep the route, and mark it as stale",
    Code.UNSAFE_REDUCTION: "change that code, or hunt instead",
    Code.RETAINED_EVENT: "release or forget the event, or hunt instead",
    Code.UNSTABLE_PROPERTY: "set a latency, or keep the property true after a timeout",
    Code.FALSE_IN_CYCLE: "list the property in eventually_always",
    Code.BEYOND_BOUND: "fix that failure",
    Code.UNUSED_ENTRY: "correct or remove the entry",
    Code.REPEATED_OPTION: "give the option once",
    Code.MAY_RAISE: "test for that case in the handler, and return",
}
# These warnings say that code does not run as its author meant, which can cause a violation. Most
# other warnings say that a violation may have been missed.
MODEL_MISTAKES = {
    Code.UNUSED_HANDLER,
    Code.RESERVED_NAME,
    Code.DISCARDED_RESULT,
    Code.MISPLACED_SETTING,
    Code.HIDDEN_PARAMETER,
    Code.MISTYPED_PARAMETER,
    Code.COPIED_VALUE,
    Code.REAL_TIME,
    Code.UNUSED_STUB,
    Code.SET_TYPE,
    Code.UNDELIVERABLE_MESSAGE,
}
# These warnings can explain only the failure of the property that they name.
PROPERTY_MISTAKES = {Code.BLIND_PROPERTY, Code.PROPERTY_STATE}
# The warnings about the running command's options. They concern all its results, so `Gate.of` puts
# them into each gate.
COMMAND_WARNINGS: list[CodedWarning] = []
MAX_WARNING_ROWS = 3
WARNING_WIDTH = 67  # the room beside a row's label, on a screen of 80 columns


@record(frozen=True)
class Gate:
    """The rule for which warnings fail a run, as set by the user's `--strict` and `--accept`.

    Attributes:
        accept: Each `CODE` or `CODE:SUBJECT` that strict mode lets pass.
        is_hunt: Whether the run is a hunt (many random runs), where a few more warnings fail.
        warnings: Those about the command's options. They count beside each result's own.
    """

    is_strict: bool = False
    accept: tuple[str, ...] = ()
    is_hunt: bool = False
    warnings: tuple[CodedWarning, ...] = ()

    @classmethod
    def of(cls, strict: bool, accept: str | Iterable[str] | None, *, is_hunt: bool = False) -> Gate:
        """Return the gate for the user's options. Raises UsageError."""
        return cls(strict, accepted_labels(accept), is_hunt, tuple(COMMAND_WARNINGS))

    def strictly(self) -> Gate:
        return replace(self, is_strict=True)

    def with_own(self, warnings: Iterable[CodedWarning]) -> list[CodedWarning]:
        return [*(each for each in warnings if each not in self.warnings), *self.warnings]

    def accepting_all(self, warnings: Iterable[CodedWarning]) -> Gate:
        return replace(self, accept=tuple(each.label for each in self.with_own(warnings)))

    def is_serious(self, warning: CodedWarning) -> bool:
        """Return whether this warning fails strict mode, unless it is accepted."""
        if warning.code.effect is Effect.FAILS_HUNTS:
            return self.is_hunt
        return warning.code.effect is not Effect.INFORMS

    def accepts(self, warning: CodedWarning) -> bool:
        return any(covers(label, warning) for label in self.accept)

    def objections(self, warnings: Iterable[CodedWarning]) -> list[CodedWarning]:
        """Return the warnings that fail strict mode, whether or not that mode is on."""
        return [w for w in self.with_own(warnings) if self.is_serious(w) and not self.accepts(w)]

    def objections_to(
        self, name: str, warnings: Iterable[CodedWarning], *, is_goal: bool = False
    ) -> list[CodedWarning]:
        """Return the warnings that fail strict mode and concern the property `name`.

        `is_goal` says that the property is a reachability goal that a trace has reached.
        """

        def concerns(warning: CodedWarning) -> bool:
            if warning.code.effect is Effect.FAILS_SUBJECT:
                return warning.subject in (name, None)
            return not is_goal or warning.code.effect is Effect.FAILS_GOALS

        return [*filter(concerns, self.objections(warnings))]

    def exit_code(self, code: ExitCode, warnings: Iterable[CodedWarning]) -> ExitCode:
        """Return `code`, but UNDECIDED instead of HOLDS if a warning fails a strict run."""
        if code is ExitCode.HOLDS and self.is_strict and self.objections(warnings):
            return ExitCode.UNDECIDED
        return code

    def accepted(self, warnings: Iterable[CodedWarning]) -> list[str]:
        """Return the labels of the warnings that were accepted."""
        return [
            *dict.fromkeys(each.label for each in self.with_own(warnings) if self.accepts(each))
        ]

    def unused(self, warnings: Sequence[CodedWarning]) -> list[str]:
        """Return the entries of `accept` that match none of the warnings."""
        warnings = self.with_own(warnings)
        return [label for label in self.accept if not any(covers(label, n) for n in warnings)]

    def to_json(self, warnings: Sequence[CodedWarning]) -> dict[str, Any]:
        return {"accepted": self.accepted(warnings), "unused_accepts": self.unused(warnings)}

    def assumptions(self, warnings: Iterable[CodedWarning]) -> list[str]:
        """Return the line of a verdict's heading that lists what was accepted, if anything was."""
        labels = self.accepted(warnings)
        return [Fact("accepted", ", ".join(labels))] if labels else []

    def unused_notes(self, warnings: Sequence[CodedWarning]) -> Iterator[str]:
        for label in self.unused(warnings):
            yield Fact("note", f"{label} is accepted, but there was no such warning")

    def refused(self, warnings: Iterable[CodedWarning]) -> list[str]:
        """Return the codes of the warnings that strict mode has refused, if it is on."""
        return codes_of(self.objections(warnings)) if self.is_strict else []

    def facts(
        self, warnings: Sequence[CodedWarning], has_passed: bool, is_command: bool = True
    ) -> list[str]:
        """Return the rows about these warnings for the summary that ends the output.

        `has_passed` says whether the run passes apart from its warnings. Unused `accept` entries
        are reported only then, since a search that ends early may miss warnings.
        """
        facts = [*self.assumptions(warnings), *self.warning_facts(warnings)]
        if has_passed:
            facts += [*self.unused_notes(warnings), *self.advice(warnings, is_command=is_command)]
        return facts

    def warning_facts(
        self, warnings: Iterable[CodedWarning], failed: str | None = None
    ) -> list[str]:
        """Return summary rows that list the codes of the warnings that were not accepted.

        The first warning that may explain the failure of the property `failed` is shown with its
        text.
        """
        unaccepted = [each for each in self.with_own(warnings) if not self.accepts(each)]
        suspects = [each for each in unaccepted if failed and may_explain(each, failed)]
        facts: list[str] = []
        if suspects:
            facts.append(Fact("warning", short_warning(suspects[0])))
            unaccepted = [each for each in unaccepted if each != suspects[0]]
        if unaccepted:
            facts.append(Fact("warnings", ", ".join(codes_of(unaccepted))))
        return facts

    def advice(self, warnings: Iterable[CodedWarning], *, is_command: bool = True) -> list[str]:
        """Return rows of advice for a run that passes apart from these warnings.

        In strict mode, the rows say how to fix or accept each warning. Otherwise one row says that
        the run would fail `--strict`.
        """
        objections = self.objections(warnings)
        if objections and not self.is_strict:
            return [labelled("strict", f"{NOT_STRICT} ({', '.join(codes_of(objections))})")]
        if not objections or any(each.code.effect is Effect.BLOCKS for each in objections):
            return []
        labels = [*dict.fromkeys(each.label for each in objections)]
        if is_command:
            options = [f"--accept {shell_command(label)}" for label in labels]
        else:
            options = [f"accept={[*self.accept, *labels]!r}"]
        codes = dict.fromkeys(each.code for each in objections)
        remedies = (f"{code}: {REMEDIES.get(code, 'do as the warning says')}" for code in codes)
        return [
            *(Fact("to pass", remedy) for remedy in remedies),
            Fact(OR_ACCEPT, "\n".join(["what you know to be harmless:", *options])),
        ]


def may_explain(warning: CodedWarning, failed: str) -> bool:
    """Return whether a warning is about a mistake that can make the property `failed` fail."""
    if warning.code in PROPERTY_MISTAKES:
        return warning.subject == failed
    return warning.code in MODEL_MISTAKES


def short_warning(warning: CodedWarning) -> str:
    """Shorten a warning to `MAX_WARNING_ROWS` rows. The end has the remedy, so cut the middle."""
    text = warning.shown.partition("\n")[0]
    words = text.split(" ")
    while len(wrap_words(text, WARNING_WIDTH)) > MAX_WARNING_ROWS:
        del words[len(words) // 3]
        text = " ".join([*words[: (len(words) + 1) // 3], "…", *words[(len(words) + 1) // 3 :]])
    return text


def codes_of(warnings: Iterable[CodedWarning]) -> list[str]:
    return [*dict.fromkeys(str(each.code) for each in warnings)]


def covers(label: str, warning: CodedWarning) -> bool:
    return warning.code.effect is not Effect.BLOCKS and label in (warning.code, warning.label)


def accepted_labels(accept: str | Iterable[str] | None) -> tuple[str, ...]:
    """Return the entries of the option `accept`, each once. Raises UsageError."""
    if accept is None:
        return ()
    entries = accept if isinstance(accept, Iterable) and not isinstance(accept, str) else [accept]
    return tuple(dict.fromkeys(map(accepted_label, entries)))


def accepted_label(entry: object) -> str:
    if not isinstance(entry, str):
        raise UsageError(f"accept takes the codes of warnings, as in 'unused-move'; got {entry!r}")
    name, colon, subject = (part.strip() for part in entry.partition(":"))
    if "," in name:
        raise UsageError(f"cannot accept {entry!r}: give each code separately")
    try:
        code = Code(name)
    except ValueError:
        raise UsageError(f"unknown warning code {name!r}; the nearest is {nearest(name)}") from None
    if code.effect is Effect.BLOCKS:
        raise UsageError(f"cannot accept {code}: it means that there is no verdict to trust")
    # With `--accept CODE:$UNSET`, an empty subject must not accept every subject.
    if colon and not subject:
        raise UsageError(f"cannot accept {entry!r}: name a subject, or leave out the colon")
    return f"{code}{colon}{subject}"


def nearest(name: str) -> str:
    from difflib import get_close_matches  # slow to import

    choices = [code.value for code in Code if code.effect is not Effect.BLOCKS]
    return get_close_matches(name.lower(), choices, n=1, cutoff=0)[0]


def warnings_json(warnings: Sequence[CodedWarning]) -> dict[str, Any]:
    """Return the texts, codes and subjects of the warnings as three parallel lists.

    The key "warnings" stays a list of plain texts, as in earlier releases.
    """
    return {
        "warnings": [str(each) for each in warnings],
        "warning_codes": [str(each.code) for each in warnings],
        "warning_subjects": [each.subject for each in warnings],
    }
