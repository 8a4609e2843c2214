"""List the codes of roamcheck's warnings, and say which warnings fail a run under `--strict`.

Users write these codes into their CI scripts, so none is ever renamed or removed. Warnings with the
same remedy share a code. Each code has a heading in docs/reference/warnings.md.
"""

from __future__ import annotations

from enum import Enum, StrEnum, auto
from typing import Any, Self

from .support.quoting import printable


class Effect(Enum):
    """What a warning does in strict mode."""

    INFORMS = auto()  # fails nothing: it is about speed, a stated bound, or a failed result
    # Fails only a hunt (runs on random networks). `check` still passes, as it always has.
    FAILS_HUNTS = auto()
    FAILS_SUBJECT = auto()  # fails only the property that the warning is about
    FAILS = auto()  # a violation may have been missed, so nothing holds
    # The wrong code may have been checked, so nothing passes, not even a goal that was reached.
    FAILS_GOALS = auto()
    BLOCKS = auto()  # fails, and `--accept` cannot override that


class Code(StrEnum):
    """The kind of a warning. It equals its public name, such as "unused-move"."""

    effect: Effect

    def __new__(cls, name: str, effect: Effect = Effect.FAILS) -> Self:
        code = str.__new__(cls, name)
        code._value_ = name
        code.effect = effect
        return code

    __repr__ = str.__repr__

    # Nodes and their handlers
    UNUSED_HANDLER = "unused-handler", Effect.FAILS
    RESERVED_NAME = "reserved-name", Effect.FAILS_GOALS
    DISCARDED_RESULT = "discarded-result", Effect.FAILS
    MISPLACED_SETTING = "misplaced-setting", Effect.FAILS_GOALS
    HIDDEN_PARAMETER = "hidden-parameter", Effect.FAILS
    MISTYPED_PARAMETER = "mistyped-parameter", Effect.FAILS_GOALS
    COPIED_VALUE = "copied-value", Effect.FAILS_GOALS
    DICT_ORDER = "dict-order", Effect.INFORMS

    # Clocks, randomness and shared state
    REAL_TIME = "real-time", Effect.FAILS_GOALS
    SHARED_STATE = "shared-state", Effect.FAILS_GOALS
    IMPORT_TIME_VALUE = "import-time-value", Effect.FAILS_GOALS
    UNEXPLORED_RANDOM = "unexplored-random", Effect.FAILS_GOALS
    UNSTABLE_HASH = "unstable-hash", Effect.FAILS
    OBJECT_ADDRESS = "object-address", Effect.FAILS
    PROCESS_STATE = "process-state", Effect.FAILS
    NATIVE_CALL = "native-call", Effect.FAILS
    NATIVE_SOCKET = "native-socket", Effect.FAILS
    MISSING_SOURCE = "missing-source", Effect.FAILS
    FINALIZER = "finalizer", Effect.FAILS
    UNUSED_STUB = "unused-stub", Effect.FAILS

    # The order of sets
    SET_ORDER = "set-order", Effect.FAILS
    LIBRARY_SET_ORDER = "library-set-order", Effect.FAILS
    SET_TYPE = "set-type", Effect.FAILS

    # Properties
    VACUOUS = "vacuous", Effect.FAILS_SUBJECT
    UNMATCHED_PROPERTY = "unmatched-property", Effect.FAILS
    BLIND_PROPERTY = "blind-property", Effect.FAILS_GOALS
    PROPERTY_STATE = "property-state", Effect.FAILS_GOALS
    PROPERTY_RESULT = "property-result", Effect.FAILS_GOALS
    PROPERTY_PARAMETER = "property-parameter", Effect.FAILS
    NO_HOP = "no-hop", Effect.FAILS_SUBJECT
    EMPTY_HISTORY = "empty-history", Effect.FAILS
    UNREQUESTED_PROPERTY = "unrequested-property", Effect.FAILS
    UNSUPPORTED_PROPERTY = "unsupported-property", Effect.FAILS
    FALSE_IN_CYCLE = "false-in-cycle", Effect.FAILS
    EXCLUDED_RUN = "excluded-run", Effect.INFORMS

    # Links, moves and faults
    UNUSED_MOVE = "unused-move", Effect.FAILS
    UNUSED_SETTING = "unused-setting", Effect.FAILS
    UNDRAWN_FAULT = "undrawn-fault", Effect.FAILS
    TIGHT_BOUND = "tight-bound", Effect.FAILS
    UNTRIED_TIMEOUT = "untried-timeout", Effect.FAILS
    TRANSPORT = "transport", Effect.FAILS
    DROPPED_DIAL = "dropped-dial", Effect.FAILS_HUNTS
    START_ORDER = "start-order", Effect.FAILS
    NEVER_RESTS = "never-rests", Effect.FAILS
    NO_SYMMETRY = "no-symmetry", Effect.INFORMS

    # Programs
    LOGGED_EXCEPTION = "logged-exception", Effect.FAILS
    EARLY_EXIT = "early-exit", Effect.FAILS
    SEND_BEFORE_SAVE = "send-before-save", Effect.FAILS
    COARSE_CLOCK = "coarse-clock", Effect.FAILS
    CLOCK_HORIZON = "clock-horizon", Effect.FAILS
    DISTANT_TIMER = "distant-timer", Effect.FAILS
    SHARED_LISTENER = "shared-listener", Effect.FAILS
    TLS_UNWRAP = "tls-unwrap", Effect.FAILS

    # Scenarios and variants
    UNUSED_ENTRY = "unused-entry", Effect.FAILS_HUNTS
    LARGE_MODEL = "large-model", Effect.INFORMS
    PATCHED_MODULE = "patched-module", Effect.FAILS
    DROPPED_ROUTE = "dropped-route", Effect.FAILS
    UNDELIVERABLE_MESSAGE = "undeliverable-message", Effect.FAILS
    OTHER_PROTOCOL = "other-protocol", Effect.FAILS
    UNPAIRED_RUN = "unpaired-run", Effect.INFORMS

    # Graphs
    FIXED_GRAPH = "fixed-graph", Effect.FAILS
    PARTIAL_GRAPH = "partial-graph", Effect.FAILS_HUNTS
    SKIPPED_GRAPH = "skipped-graph", Effect.FAILS
    DIRECTED_GRAPH = "directed-graph", Effect.FAILS_HUNTS
    AMBIGUOUS_GRAPH = "ambiguous-graph", Effect.FAILS
    SPANNING_TREE = "spanning-tree", Effect.FAILS

    # Hunts, scopes and proofs
    UNFINISHED_RUN = "unfinished-run", Effect.FAILS
    NEVER_JUDGED = "never-judged", Effect.FAILS
    UNUSED_FUNCTION = "unused-function", Effect.FAILS
    IDLE_NETWORK = "idle-network", Effect.FAILS
    TOO_FEW_STEPS = "too-few-steps", Effect.FAILS
    UNSTABLE_PROPERTY = "unstable-property", Effect.FAILS
    BEYOND_BOUND = "beyond-bound", Effect.FAILS
    UNSAFE_REDUCTION = "unsafe-reduction", Effect.FAILS
    RETAINED_EVENT = "retained-event", Effect.FAILS
    MAY_RAISE = "may-raise", Effect.FAILS_SUBJECT

    # Work that was not done
    REPEATED_OPTION = "repeated-option", Effect.FAILS_GOALS
    UNFINISHED_SEARCH = "unfinished-search", Effect.BLOCKS
    FAILED_AUDIT = "failed-audit", Effect.BLOCKS
    OLD_RESULT = "old-result", Effect.BLOCKS


class CodedWarning(str):
    """A warning with a code. It is a `str` that holds the warning's text, and compares by that.

    Attributes:
        code: Its kind, such as "unused-move".
        subject: The one move, property, class or the like that it is about, or None.
    """

    code: Code
    # `subject` is None if a warning has several. Otherwise, accepting one subject with `--accept
    # CODE:SUBJECT` would hide the others.
    subject: str | None

    def __new__(cls, code: Code, text: str, subject: str | None = None) -> Self:
        warning = super().__new__(cls, text)
        warning.code = code
        warning.subject = subject
        return warning

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (self.code, str(self), self.subject)

    @classmethod
    def stored(cls, label: str | None, text: str) -> Self:
        """Rebuild a warning from its stored `label` and `text`.

        If another release stored no label or an unknown one, the code is OLD_RESULT, which fails
        strict mode, since the warning may be serious.
        """
        name, _, subject = (label or "").partition(":")
        try:
            return cls(Code(name), text, subject or None)
        except ValueError:
            return cls(Code.OLD_RESULT, text)

    @property
    def label(self) -> str:
        """`CODE` or `CODE:SUBJECT`, as `--accept` takes it."""
        return f"{self.code}:{self.subject}" if self.subject else str(self.code)

    @property
    def shown(self) -> str:
        """The text with its code, as it is printed. Further lines are details."""
        # Escape line breaks in the subject, a name that the user chose, so that they do not end the
        # first line.
        text = self.replace(self.subject, printable(self.subject)) if self.subject else self
        first, newline, rest = text.partition("\n")
        return f"{first} [{self.code}]{newline}{rest}"

    def reworded(self, text: str) -> Self:
        """Return the same warning with another text."""
        return type(self)(self.code, text, self.subject)
