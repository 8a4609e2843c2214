"""Check many scenarios, for `check` with several of them, a folder or `--enumerate`.

A folder or an enumeration may be large. So it prints a line for each of its first failures, and
saves only their traces and each property's shortest.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import closing, nullcontext, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from roamcheck.app.cli.reporter import Reporter
from roamcheck.app.cli.terminal import report
from roamcheck.checker.core.results.batch import Batch
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.papers.config import split_protocol
from roamcheck.checker.papers.scenario_files import scenarios_in
from roamcheck.checker.papers.system import audit_among_many
from roamcheck.checker.questions.checks import Check, Enumeration, ignore
from roamcheck.checker.questions.question import BOTH_WORLDS
from roamcheck.checker.support.facts import Fact, as_fact
from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.checker.support.time_limit import TimeLimit, TimeLimitReached
from roamcheck.checker.verdicts.ending import Command
from roamcheck.checker.verdicts.exit_code import ExitCode
from roamcheck.checker.verdicts.gate import Gate
from roamcheck.model.papers.scenario import Scenario
from roamcheck.nodes.support.quoting import printable

from .check_target import print_target
from .check_workers import CheckWorkers
lazy from .papers.enumerate import bound_facts, generate_scenarios, larger_hunt, run_enumeration

MAX_LISTED = 20


class BatchRun:
    """One protocol's checks of all the scenarios."""

    def __init__(self, reporter: Reporter, question: Check) -> None:
        # A variant is loaded once, so that an edit during the run does not mix two versions.
        if question.protocol is not None:
            name, variant = split_protocol(question.protocol)
            question = replace(question, protocol=variant or name)
        self.reporter = reporter
        self.question = question
        self.batch = Batch(Gate.of(question.strict, question.accept))
        wants_details = question.counts or question.cost or question.world == BOTH_WORLDS
        wants_details = wants_details or question.tell == "all" or report.is_verbose()
        self.is_brief = question.is_family and not wants_details
        self.listed = 0
        self.worst: tuple[Result, dict[str, Path]] | None = None  # with its traces' files
        self.is_complete = False

    def check_files(self, targets: Sequence[str]) -> ExitCode:
        names = dict.fromkeys(name for target in targets for name in scenarios_in(target))
        counting = report.counting("scenarios", len(names))
        watching = counting if self.question.is_family else nullcontext(ignore)
        workers = CheckWorkers(self.reporter, self.question, names, self.about)
        with watching as tick, suppress(KeyboardInterrupt), closing(workers):
            for number, name in enumerate(map(str, workers)):
                tick(number)
                code = self.reporter.attempt(name, partial(self.check, name, workers))
                if len(self.batch) == number:
                    self.batch.add_unchecked(name, code)
                    self.reporter.print_part()
                if self.should_stop(code):
                    break
        self.is_complete = len(self.batch) == len(names)
        if not self.is_complete and not any(map(self.should_stop, self.batch.codes)):
            self.batch.codes.add(ExitCode.INTERRUPTED)
        return ExitCode.USAGE if self.batch.codes == {ExitCode.USAGE} else self.conclude()

    def check_enumeration(self, question: Enumeration) -> ExitCode:
        def check_all() -> int:
            scenarios = generate_scenarios(question)
            workers = CheckWorkers(self.reporter, self.question, scenarios, self.about)
            with closing(scenarios), closing(workers):
                if not any(self.should_stop(self.check(each, workers)) for each in workers):
                    self.is_complete = len(self.batch) != question.at_most
            return len(self.batch)

        self.question = replace(self.question, seconds=None)  # it covers all scenarios together
        limit = TimeLimit(question.seconds)
        try:
            code = limit.run(partial(run_enumeration, check_all, question))
        except TimeLimitReached:
            code = ExitCode.INTERRUPTED
        if code is ExitCode.USAGE and not self.batch:
            return code
        self.batch.codes.update(filter(None, [code]))
        facts = [*bound_facts(question)]
        if limit.has_stopped:
            self.batch.codes = self.batch.codes - {ExitCode.INTERRUPTED} | {ExitCode.UNDECIDED}
            facts.append(Fact("stopped", f"{limit} was reached"))
        totals = self.batch.to_json() | {"complete": self.is_complete}
        self.reporter.lines.add(totals | {"protocol": self.reporter.variant})
        return self.conclude(facts, larger_hunt(question))

    def should_stop(self, code: ExitCode) -> bool:
        return code is ExitCode.INTERRUPTED or (self.question.first and code is ExitCode.VIOLATED)

    def about(self, target: str | Scenario) -> tuple[Check, str]:
        """Return the question about one scenario, and the scenario's name."""
        name = target if isinstance(target, str) else target.name
        question = replace(self.question, target=target, params=None)
        if question.is_family and question.audit is None:
            question = replace(question, audit=audit_among_many(Path(name).stem))
        return question, name

    def check(self, target: str | Scenario, workers: CheckWorkers) -> ExitCode:
        check_interrupt()
        question, name = self.about(target)
        results = [each.gated(replace(each.gate, is_in_batch=True)) for each in workers.examine()]
        result = results[0]
        if self.is_brief:
            paths = self.mention(result, target)
        else:
            paths = print_target(self.reporter, question, name, results)
            self.reporter.print_part()
        self.batch.add(result)
        if not result.accepting_all().ok and not result.judges_nothing:
            self.worst = min(filter(None, [self.worst, (result, paths)]), key=importance)
        return ExitCode.INTERRUPTED if results[-1].stats.interrupted else result.exit_code

    def mention(self, result: Result, target: str | Scenario) -> dict[str, Path]:
        """Emit the result's JSON, and list it if it does not pass. Return its saved traces."""
        reporter = self.reporter
        extra = {} if isinstance(target, str) else {"title": target.title}
        is_listed = not result.ok and not result.judges_nothing and self.listed < MAX_LISTED
        if is_listed and not reporter.lines.quiet:
            name = result.culprit() or ""
            problem = f"{result.system.label(name)}: {result.cells_of(name)[0]}"
            report.say(
                f"{printable(target if isinstance(target, str) else target.name)}: {problem}"
            )
        self.listed += is_listed
        if is_listed or result.disagreements or self.batch.improves(result):
            return reporter.record(result, extra)
        if reporter.lines.target:
            reporter.lines.add(result.to_json() | extra)
        return {}

    def conclude(self, facts: Iterable[str] = (), commands: Sequence[Command] = ()) -> ExitCode:
        example = self.worst and self.reporter.ending(*self.worst)
        ending = self.batch.ending(example, self.is_complete).adding(*facts, commands=commands)
        if example:
            ending = ending.adding(*(f for f in example.facts if as_fact(f).label == "scenario"))
        if not self.is_complete:
            ending = ending.adding(Fact("untested", "any further scenarios"))
        if self.listed and not self.reporter.lines.quiet:
            report.say("")
        self.reporter.conclude(ending)
        return self.batch.exit_code


def importance(checked: tuple[Result, object]) -> tuple[int, ...]:
    """Return a sort key that puts the result most worth reporting first."""
    result, _ = checked
    name = result.culprit()
    return result.relevance(name) if name else (2,)
