"""Hold how likely each property is to be violated under random message loss, and print a table.

The probability depends on the order of steps, which the scheduler chooses. So each property has a
minimum and a maximum over all fair schedulers, and each of these is known within bounds.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import chain
from math import inf
from typing import Any

from roamcheck.checker.core.property_names import PropertyName, property_name
from roamcheck.checker.core.system import System
from roamcheck.checker.counterexamples.wording.closing import closing_text
from roamcheck.checker.counterexamples.wording.keywords import as_keywords
from roamcheck.checker.support.facts import Fact, detail, labelled
from roamcheck.checker.support.html import html_table
from roamcheck.checker.support.text import (
    plural,
    text_width,
    without_lists,
    wrap_lines,
)
from roamcheck.checker.support.text_tables import format_table
from roamcheck.checker.verdicts.audit_report import Audit
from roamcheck.checker.verdicts.ending import Ending, Word
from roamcheck.checker.verdicts.exit_code import ExitCode, worst
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.checker.verdicts.gate import Gate, unprinted, warnings_json
from roamcheck.checker.verdicts.stats import Stats
from roamcheck.model.support.percentages import as_rate
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.masking import masking
from roamcheck.nodes.support.quoting import printable
from roamcheck.nodes.warning_codes import CodedWarning

from .interval import Interval, format_interval, is_tight
from .rates import Loss, format_rate, format_rates, rates_by_label

JSON_FORMAT = "roamcheck-probability/1"
VERDICTS = {ExitCode.HOLDS: "within", ExitCode.VIOLATED: "above", ExitCode.UNDECIDED: "undecided"}
EXIT_REASONS = {  # the reason for the exit code, if `--at-most` is not given
    ExitCode.VIOLATED: "any chance of a violation counts without --at-most",
    ExitCode.UNDECIDED: "the bounds leave open whether a violation is possible",
}
ASSUMES = "assumes: "  # the prefix of the heading's line that lists the assumptions


@dataclass(frozen=True, slots=True, repr=False)
class PropertyProbability:
    """The least and the greatest probability of a violation, over fair schedulers.

    `min` is never too high, and `max` is never too low.

    Attributes:
        min_bounds: The `lower` and `upper` bound that enclose the least probability.
        max_bounds: The bounds that enclose the greatest probability.
    """

    min_bounds: Interval
    max_bounds: Interval

    @property
    def min(self) -> float:
        """No fair scheduler makes a violation less likely than this."""
        return self.min_bounds.lower

    @property
    def max(self) -> float:
        """No fair scheduler makes a violation more likely than this."""
        return self.max_bounds.upper

    @property
    def is_exact(self) -> bool:
        """Whether `min` and `max` are known to six significant digits."""
        return is_tight(self.min_bounds) and is_tight(self.max_bounds)

    def compare(self, at_most: float | str) -> ExitCode:
        """Return whether the greatest probability is within `at_most`, above it, or unknown."""
        at_most = as_rate(at_most, "at_most")
        if self.max <= at_most:
            return ExitCode.HOLDS
        return ExitCode.VIOLATED if self.max_bounds.lower > at_most else ExitCode.UNDECIDED

    @masking
    def __repr__(self) -> str:
        return f"<min {format_interval(self.min_bounds)}, max {format_interval(self.max_bounds)}>"

    @masking
    def to_json(self) -> dict[str, Any]:
        return {
            "min": self.min,
            "max": self.max,
            "min_bounds": [*self.min_bounds],
            "max_bounds": [*self.max_bounds],
            "exact": self.is_exact,
        }


NOTHING_KNOWN = PropertyProbability(Interval(0.0, 1.0), Interval(0.0, 1.0))


@dataclass(frozen=True, kw_only=True, repr=False)
class ProbabilityResult:
    """What `probability` computed for one `loss`. `result[name]` has a property's probabilities.

    Attributes:
        loss: The rate, or the dict of rates.
        properties: The probabilities of each property, by name. It lists `no_exception` only if a
            handler can raise, if that was selected, or if there is no other property.
        skipped: Why each of the other properties has no probability.
        stats: How much was searched. `stats.bounds` names any constraint, and `stats.stopped` any
            limit that ended the search.
        warnings: Doubts about the probabilities.
    """

    system: System  # the model, with random losses in place of a fixed number
    loss: Loss
    properties: Mapping[str, PropertyProbability]
    no_exception: PropertyProbability
    stats: Stats
    skipped: Mapping[str, str] = field(default_factory=dict)
    warnings: tuple[CodedWarning, ...] = ()
    audit: Audit | None = None
    # By property, the fewest lost messages that allow a violation.
    needed_losses: Mapping[str, int] = field(default_factory=dict)
    gate: Gate = field(default_factory=Gate)
    # For a doubt about an unstated assumption, the chance of a violation without that assumption.
    chances: Mapping[CodedWarning, float] = field(default_factory=dict)

    def __getitem__(self, key: PropertyName) -> PropertyProbability:
        """Return a property's probabilities, given its name or function. Raises UsageError."""
        name = self.system.stored_name(property_name(key))
        if name == NO_EXCEPTION:
            return self.no_exception
        if name in self.skipped:
            raise UsageError(f"{name} has no probability: {self.skipped[name]}")
        if name not in self.properties:
            choices = printable(", ".join(self.properties))
            raise UsageError(f"unknown property {name!r}; choose from {choices}")
        return self.properties[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self.properties)

    def exit_code(self, at_most: float | str = 0) -> ExitCode:
        """Return the command's exit code, if `at_most` is the highest acceptable probability."""
        return self.gate.exit_code(self.compare(at_most), self.limited_to(at_most).doubts)

    def limited_to(self, at_most: float | str | None) -> ProbabilityResult:
        """Return the result without the doubts whose faults keep the chances within `at_most`."""
        most = as_rate(at_most or 0, "at_most")
        kept = (each for each in self.warnings if self.chances.get(each, inf) > most)
        return replace(self, warnings=tuple(kept))

    def compare(self, at_most: float | str) -> ExitCode:
        """Return the exit code apart from doubts."""
        if self.stats.interrupted:
            return ExitCode.INTERRUPTED
        return worst([self[name].compare(at_most) for name in self.required()])

    def required(self) -> list[str]:
        # Without a required property, the only question is whether a handler raises.
        return [*filter(self.system.is_required, self)] or [NO_EXCEPTION]

    def passes_strict(self, at_most: float | str = 0) -> bool:
        """Return whether the exit code is 0 with only the doubts accepted that `accept` names."""
        return replace(self, gate=self.gate.strictly()).exit_code(at_most) is ExitCode.HOLDS

    @property
    def doubts(self) -> list[CodedWarning]:
        """The warnings that would undo a pass if the user had accepted none."""
        bare = Gate(of_model=self.system.accepted)
        found = (bare.objections_to(n, self.warnings, self.properties) for n in self.required())
        return [*dict.fromkeys(chain.from_iterable(found))]

    @property
    def assumptions(self) -> list[str]:
        """The phrases that state what the probabilities assume, besides `loss`."""
        lines = (line for line in without_lists(self.system.heading()) if line.startswith(ASSUMES))
        return [phrase for line in lines for phrase in line.removeprefix(ASSUMES).split("; ")]

    @masking
    def to_json(self, at_most: float | str | None = None) -> dict[str, Any]:
        """Return the object that `--json` prints, with the verdicts for a threshold."""
        at_most = None if at_most is None else as_rate(at_most, "at_most")
        stats = self.stats
        properties = {
            name: {
                **each.to_json(),
                "required": self.system.is_required(name),
                "verdict": None if at_most is None else VERDICTS[each.compare(at_most)],
            }
            for name, each in self.properties.items()
        }
        return {
            "format": JSON_FORMAT,
            **self.system.describe(),
            "loss": rates_by_label(self.loss) if isinstance(self.loss, Mapping) else self.loss,
            "assumes": self.assumptions,
            "at_most": at_most,
            "properties": properties,
            "skipped": dict(self.skipped),
            "states": stats.states,
            "transitions": stats.transitions,
            "complete": stats.complete,
            "interrupted": stats.interrupted,
            "stopped": stats.stopped,
            "bounds": stats.bounds,
            "seconds": round(stats.seconds, 3),
            **warnings_json(self.warnings),
            **self.gate.to_json(self.warnings),
            "passes_strict": self.passes_strict(at_most or 0),
            "audit": self.audit and self.audit.to_json(),
        }

    @masking
    def __repr__(self) -> str:
        return ProbabilityTable([self]).text()

    def _repr_html_(self) -> str:
        return ProbabilityTable([self]).html()


class ProbabilityTable:
    """Formats the results for several loss rates, and compares them with any limit `at_most`."""

    def __init__(self, results: Sequence[ProbabilityResult], at_most: float | None = None) -> None:
        self.results = results
        self.at_most = at_most
        self.first = results[0]  # all have the same system, properties and statistics
        rates = [rates_by_label(result.loss) for result in results]
        keys = dict.fromkeys(key for each in rates for key in each)
        self.varying = [key for key in keys if len({each.get(key, 0) for each in rates}) > 1]
        self.fixed = {key: rate for key, rate in rates[0].items() if key not in self.varying}

    def title(self) -> str:
        loss = f" at loss {format_rates(self.fixed)}" if self.fixed else ""
        return f"{self.first.system.heading()[0]}: probability of a violation{loss}"

    def heading(self) -> list[str]:
        """Return the title and the assumptions, for a plot or a notebook."""
        refused = self.first.gate.refused(self.first.doubts)
        title = f"{self.title()}; in doubt ({', '.join(refused)})" if refused else self.title()
        return [title, *self.first.system.heading()[1:]]

    def exit_code(self) -> ExitCode:
        """Return the command's exit code. Without `at_most` it measures, so no doubt fails it."""
        if self.at_most is None:
            return worst([result.compare(0) for result in self.results])
        return worst([result.exit_code(self.at_most) for result in self.results])

    def likeliest(self) -> tuple[ProbabilityResult, str]:
        """Return the result and the required property with the likeliest violation.

        A pair that surely exceeds `at_most` is preferred, since it decides the exit code.
        """

        def badness(pair: tuple[ProbabilityResult, str]) -> tuple[bool, float]:
            result, name = pair
            return result[name].compare(self.at_most or 0) is ExitCode.VIOLATED, result[name].max

        return max(((each, name) for each in self.results for name in each.required()), key=badness)

    def ending(self, is_command: bool = False) -> Ending:
        code = self.exit_code()
        result, name = self.likeliest()
        title, *assumed = self.first.system.heading()
        answer = "no required property can be violated"
        if result[name].max:
            chance = format_interval(result[name].max_bounds)
            answer = f"the worst-case chance of violating {name} is {chance}"
        if result[name].max or not self.varying:
            answer += f" at loss {format_rates(rates_by_label(result.loss))}"
        else:
            answer += " at any of these rates"
        word = Word.UNDECIDED if self.first.stats.interrupted else Word.MEASURED
        gate = self.first.gate
        is_within = all(each.compare(self.at_most or 0) is ExitCode.HOLDS for each in self.results)
        objections = []
        if self.at_most is not None:
            doubts = (warning for each in self.results for warning in each.doubts)
            objections = gate.objections(dict.fromkeys(doubts)) if is_within else []
            outcome = result[name].compare(self.at_most)
            word = Word.of(
                code, has_failed=outcome is ExitCode.VIOLATED, is_refused=bool(objections)
            )
            relation = "perhaps above" if outcome is ExitCode.UNDECIDED else VERDICTS[outcome]
            answer += f", which is {relation} the limit {format_rate(self.at_most)}"
        warnings = [*dict.fromkeys(warning for each in self.results for warning in each.warnings)]
        facts = [*assumed, *self.footer(), *gate.assumptions(warnings)]
        if is_within:
            facts += gate.unused_notes(warnings)
        facts += gate.warning_facts(warnings, None, objections, is_command)
        return Ending(
            word,
            f"{title}: {answer}",
            cause=unprinted(objections, warnings),
            facts=facts,
            refused=gate.refused(objections),
            exit_code=code,
            exit_reason=EXIT_REASONS.get(code, ""),
        )

    def columns(self) -> list[str]:
        verdict = [] if self.at_most is None else ["verdict"]
        return ["property", *(key or "loss" for key in self.varying), "min", "max", *verdict]

    def groups(self, is_verbose: bool) -> list[list[str]]:
        """Group the properties that have equal figures. With `is_verbose`, each stands alone."""
        groups: dict[object, list[str]] = {}
        for name in self.first.properties:
            figures = tuple(cell for each in self.results for cell in self.figures(each, name))
            groups.setdefault(name if is_verbose else figures, []).append(name)
        return [*groups.values()]

    def legend(self, is_verbose: bool = False) -> Iterator[str]:
        """Yield the names of the properties that have no row of their own."""
        for name, *others in self.groups(is_verbose):
            if others:
                yield f"the same as {name}: {', '.join(map(self.first.system.label, others))}"

    def rows(self, is_verbose: bool = False) -> list[list[str]]:
        """Return a row per group of properties and loss rate, or one row if all rates agree."""
        rows = []
        for name, *others in self.groups(is_verbose):
            label = self.first.system.label(name)
            if others:
                label += f" and {len(others)} more"
            figures = [self.figures(result, name) for result in self.results]
            if all(each == figures[0] for each in figures):
                rows.append([label, *["each"] * len(self.varying), *figures[0]])
                continue
            for result, cells in zip(self.results, figures, strict=True):
                rates = rates_by_label(result.loss)
                rows.append([label, *(format_rate(rates.get(k, 0)) for k in self.varying), *cells])
                label = ""
        return rows

    def figures(self, result: ProbabilityResult, name: str) -> list[str]:
        prop = result[name]
        cells = [format_interval(prop.min_bounds), format_interval(prop.max_bounds)]
        return cells if self.at_most is None else [*cells, VERDICTS[prop.compare(self.at_most)]]

    def footer(self) -> Iterator[str]:
        stats = self.first.stats
        yield labelled(
            "covers", "min and max are over all fair schedulers, which cannot foresee a loss"
        )
        if not all(prop.is_exact for each in self.results for prop in each.properties.values()):
            yield Fact("[a, b]", f"only bounds, because {self.why_bounds()}")
        for name, why in self.first.skipped.items():
            yield labelled("unjudged", f"no probability for {name}: {why}")
        remarks = f": {stats.stopped}" if stats.stopped else ""
        audit = self.first.audit
        if audit is not None and audit.disagreement is None:
            remarks += f"; an audit of {plural(audit.steps, 'step')} agrees"
            if audit.interrupted:
                remarks += ", but was interrupted"
        yield labelled("search", f"{stats.coverage()}{remarks}")
        yield detail("work", f"{plural(stats.transitions, 'transition')}; {stats.seconds:.2f} s")

    def why_bounds(self) -> str:
        stats = self.first.stats
        reasons = {
            "the command was interrupted": stats.interrupted,
            "not every state was explored": not stats.complete and not stats.interrupted,
            f"some executions leave {stats.bounds}": stats.bounded,
            "an execution ends where a handler raises": self.first.no_exception.max_bounds.lower,
        }
        return " and ".join(filter(reasons.get, reasons)) or "no more digits could be established"

    def warning_lines(self) -> list[str]:
        warnings = (f"warning: {as_keywords(warning.shown)}" for warning in self.first.warnings)
        return [line for text in warnings for line in text.splitlines()]

    def text(self) -> str:
        table = format_table(self.columns(), self.rows(), text_width())
        notes = wrap_lines([*self.legend(), *self.warning_lines()])
        block = closing_text(self.ending())
        return "\n".join([*wrap_lines([self.title()]), *table, *notes, "", block])

    def html(self) -> str:
        notes = [*self.footer(), *self.warning_lines()]
        return html_table(self.heading(), self.columns(), self.rows(is_verbose=True), notes)
