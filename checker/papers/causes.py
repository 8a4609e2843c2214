"""Group counterexamples by the lines of the papers' algorithms that they execute."""

from __future__ import annotations

from dataclasses import dataclass

from roamcheck.checker.verdicts.verdict import Counterexample
from roamcheck.model.interface import Disabled, Model, State, Step, fire, step_input
from roamcheck.spec.protocols import KNOWN_PROTOCOLS

from .config import ScenarioConfig
from .coverage.line_tags import Lines, SourceLine, cited_lines, describe, executed

MAX_CACHED_STEPS = 1 << 16


@dataclass(frozen=True, slots=True)
class Cause:
    """The key by which similar violations are grouped.

    `conjunct` is the part of the property that failed, and `lines` are the pseudocode lines that
    ran.
    """

    protocol: str
    property: str
    conjunct: str
    lines: tuple[Lines, ...]

    def __str__(self) -> str:
        return f"{self.property}: {self.conjunct}; {describe(self.lines) or 'no printed line'}"


class CauseFinder:
    """Computes the `Cause` of counterexamples.

    The lines that a step executes are cached, and reused in scenarios with the same node names.
    """

    def __init__(self) -> None:
        self.cache: dict[tuple[object, ...], tuple[SourceLine, ...]] = {}

    def cause(
        self,
        config: ScenarioConfig,
        model: Model,
        name: str,
        counterexample: Counterexample,
        printed: bool = True,
    ) -> Cause:
        """Return the key that groups this counterexample of property `name` with similar ones.

        The key has the part of the property that failed, and the pseudocode lines that ran.
        `printed=False` omits the lines, for protocols with a deliberate bug.
        """
        if not printed:
            return Cause(config.protocol_name, name, counterexample.violation.conjunct, ())
        covered: set[SourceLine] = set()
        state = model.initial_states[counterexample.initial]
        for index in counterexample.steps:
            step = model.steps[index]
            covered.update(self.lines(config, step, state))
            after = fire(model, step, state)
            assert not isinstance(after, Disabled), "an engine's counterexample fires"
            state = after
        # Map the Python lines to pseudocode lines. `margin` says which paper's numbers to use.
        lines = sorted(
            cited_lines(covered, KNOWN_PROTOCOLS[config.protocol].margin),
            key=lambda part: (part.source, part.algorithm),
        )
        return Cause(config.protocol_name, name, counterexample.violation.conjunct, tuple(lines))

    def lines(self, config: ScenarioConfig, step: Step, state: State) -> tuple[SourceLine, ...]:
        """Return the source lines that the step executes in this state."""
        protocol = config.variant or config.protocol  # a variant is compared by identity
        step_key = protocol, config.readings, config.assume, step.action, step.arguments
        context = step_input(step, state)
        # The cache key: a step's lines depend only on the message that it consumes and the parts of
        # the state that it reads.
        key = (*step_key, context.head, *context.values())
        lines = self.cache.get(key)
        if lines is None:
            # Bound the memory used; a discarded entry is simply computed again.
            if len(self.cache) >= MAX_CACHED_STEPS:
                self.cache.clear()
            lines = self.cache[key] = executed(step, state)
        return lines
