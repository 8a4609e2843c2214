"""Define a run's failures, and the findings that are made of them.

An `Examiner` shrinks a failing run, and confirms the failure by replaying it on the compiled
model. The result is a `Finding`, with a trace.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Hashable, Iterable
from contextlib import AbstractContextManager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, NamedTuple, Self, override

from roamcheck.checker.core.results.result import Discovery, PropertyResult, Result
from roamcheck.checker.counterexamples.traces.trace import Trace
from roamcheck.checker.counterexamples.wording.display import display_name
from roamcheck.checker.support.facts import Coverage, Fact
from roamcheck.checker.support.text import plural, wrap_lines
from roamcheck.checker.support.winding_up import confirming
from roamcheck.nodes.violation import Violation

from .cause_wording import cause_sentence
from .long_bursts import Threshold


@dataclass(frozen=True, slots=True)
class Failure:
    """The violation of one property at the end of a run."""

    property: str
    violation: Violation
    # True if the failure is not proved. Usually the network was still busy when the run ended, and
    # no fair cycle was found. A property that reads a clock may also yet become true.
    is_suspected: bool = False

    def kind(self) -> tuple[str, str]:
        """Return what failures must share to count as alike, before they are shrunk."""
        return self.property, self.violation.conjunct


@dataclass(frozen=True)
class HuntRun(ABC):
    """The record of one seed's run. It can be pickled, unlike a `Finding`."""

    # One failure for each property that the run violates.
    failures: tuple[Failure, ...] = field(default=(), kw_only=True)
    # How often one move must repeat for the run to fail. `shrink` sets this if it has only cut
    # repeats from the run.
    threshold: Threshold | None = field(default=None, kw_only=True)

    @property
    @abstractmethod
    def length(self) -> int:
        """The number of the model's steps."""

    @property
    def has_long_burst(self) -> bool:
        """Whether the run repeats a move so often that its trace takes seconds to build."""
        return False

    @property
    def failure(self) -> Failure | None:
        """The first (*leading*) failure. Shrinking preserves it, and the cause describes it."""
        return self.failures[0] if self.failures else None

    def led_by(self, name: str) -> Self:
        """Return the run with the failure of this property first."""
        failures = sorted(self.failures, key=lambda failure: failure.property != name)
        return replace(self, failures=tuple(failures))


@dataclass(frozen=True, slots=True)
class Cause:
    """What the failures of one group have in common."""

    key: str  # usable in a file name
    text: str
    readings: tuple[tuple[str, str], ...] = ()  # the (name, value) pairs that remove the failure
    # The user's replacement functions that the trace calls. They are not in `key`, since most are
    # unrelated to the failure.
    functions: tuple[str, ...] = ()


class FindingFiles(NamedTuple):
    scenario: Path | None = None
    trace: Path | None = None


@dataclass(frozen=True, eq=False, kw_only=True, repr=False)
class Finding(ABC):
    """A failure that has been shrunk and replayed.

    `result` has a verdict for each of `failures`, beginning with the property `name`. The verdict
    is a violation if the replay confirmed the failure, and "suspected" for an endless run without a
    fair cycle. Otherwise `result.disagreements` says why the replay failed.
    """

    name: str
    failures: tuple[Failure, ...]
    cause: Cause
    result: Result
    # These fields describe the original run, before shrinking.
    seed: int | None = None  # None if an exhaustive search of small networks found the run
    discovery: Discovery | None = None
    found_size: int = 0  # in brokers or nodes
    threshold: Threshold | None = None  # copied from the shrunk `HuntRun` by `confirm`

    @property
    def shown_name(self) -> str:
        return display_name(self.name, self.result.system)

    @property
    def outcome(self) -> PropertyResult:
        return self.outcome_for(self.name)

    def outcome_for(self, name: str) -> PropertyResult:
        return replace(self.result[name], discovery=self.discovery, shortest=False)

    @property
    def also_violates(self) -> list[str]:
        return [name for name in self.result if name != self.name]

    @property
    def trace(self) -> Trace | None:
        return self.outcome.trace

    def shrunk_sizes(self, size: int, noun: str) -> str:
        """Return a clause such as ", shrunk to 3 nodes and 9 steps", of what became smaller.

        `size` is the final number of brokers or nodes. A trace may be longer than its run, since it
        also has steps such as clock ticks, and a smaller network may need more steps to fail.
        """
        assert self.discovery is not None
        sizes = [plural(size, noun)] if size < self.found_size else []
        if self.trace is not None and self.trace.length < self.discovery.length:
            sizes.append(plural(self.trace.length, "step"))
        return f", shrunk to {' and '.join(sizes)}" if sizes else ""

    def key(self) -> Hashable:
        """Return a key for grouping. Findings with equal keys are shown once."""
        return self.name, self.outcome.status, self.cause.key

    def source(self) -> str:
        return f"seed {self.seed}"

    @abstractmethod
    def priority(self) -> tuple[int, ...]:
        """Return a sort key, by which the most useful finding comes first."""

    @abstractmethod
    def origin(self) -> str:
        """Return the seed, and how far its run was shrunk."""

    def facts(self) -> list[str]:
        """Return the finding's rows in the summary that ends the output."""
        burst = [Fact("burst", self.threshold.describe())] if self.threshold else []
        return [Coverage("cause", self.cause_sentence()), *burst, Fact("found", self.origin())]

    def assumptions(self) -> Fact | None:
        """Return the trace's assumptions, or None if those reported for the whole hunt apply."""
        return None

    def cause_sentence(self) -> str:
        text = self.cause.text.replace(self.name, self.shown_name, 1)  # it has the stored name
        return cause_sentence(text, self.name, is_suspected=not self.outcome.failed)

    @override
    def __repr__(self) -> str:
        title = f"{self.shown_name}: {self.outcome.cells()[0]}"
        lines = [title, f"  cause: {self.cause_sentence()}", f"  {self.origin()}"]
        if self.threshold:
            lines.append(f"  {self.threshold.describe()}")
        return "\n".join(wrap_lines([*lines, *self.other_violation_lines()]))

    def other_violation_lines(self) -> list[str]:
        names = ", ".join(display_name(name, self.result.system) for name in self.also_violates)
        return [f"  also violates {names}"] if names else []

    def to_json(self, files: FindingFiles) -> dict[str, Any]:
        return {
            "property": self.name,
            "also_violates": self.also_violates,
            "seed": self.seed,
            "cause": self.cause.text,
            "cause_key": self.cause.key,
            **({"burst": self.threshold._asdict()} if self.threshold else {}),
            **self.outcome.to_json(files.trace),
        }


class Examiner[R: HuntRun, F: Finding](ABC):
    """Turns failing runs into findings, whoever has chosen their steps."""

    # Whether shrinking may turn a run with a proven cycle into a run that is merely suspected.
    may_lose_cycle = True

    @abstractmethod
    def guarded(self) -> AbstractContextManager[None]:
        """Return a context that raises ModelError if user code does harm, hangs, or is not pure.

        Every method that makes, shrinks or confirms a run must be called within it.
        """

    @abstractmethod
    def shrink(self, run: R) -> R:
        """Return a smaller run, even if interrupted. Only `run.failure` is sure to be preserved."""

    @abstractmethod
    def confirm(self, run: R) -> F:
        """Replay a failing run on the compiled model, and return a finding with its cause."""

    @abstractmethod
    def size(self, run: R) -> int:
        """Return the number of the run's brokers or nodes."""

    @confirming()
    def examine(
        self, run: R, seed: int | None = None, run_number: int = 0, shrunk: R | None = None
    ) -> F:
        """Shrink and confirm a run's first failure. Pass `shrunk` if it has already been shrunk."""
        finding = self.confirm(self.shrink(run) if shrunk is None else shrunk)
        is_weakened = self.may_lose_cycle and finding.outcome.suspected
        if is_weakened and (whole := self.confirm(run)).outcome.failed:
            finding = whole
        discovery = Discovery(run_number, run.length)
        return replace(finding, seed=seed, discovery=discovery, found_size=self.size(run))


def best_finding[F: Finding](findings: Iterable[F], name: str) -> F | None:
    """Return a finding for the property `name`.

    Prefer a confirmed violation, and then a finding that was shrunk for this property.
    """
    return min(
        (finding for finding in findings if name in finding.result.properties),
        key=lambda finding: (not finding.result[name].failed, finding.name != name),
        default=None,
    )
