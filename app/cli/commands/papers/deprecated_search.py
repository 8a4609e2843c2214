"""Find a small random scenario that violates a property, for the deprecated `search --generate`."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from random import Random

from roamcheck.app import api
from roamcheck.app.cli.commands.papers.hunt import save_scenario
from roamcheck.app.cli.options.common import to_config
from roamcheck.app.cli.reporter import Reporter
from roamcheck.app.cli.terminal import report
from roamcheck.app.cli.terminal.next_steps import given_words
from roamcheck.checker.counterexamples.traces.stored.folder import TraceFolder
from roamcheck.checker.hunts.sampling import search
from roamcheck.checker.papers.config import split_protocol
from roamcheck.checker.papers.enumeration.space import EnumerationBounds, ScenarioSize
from roamcheck.checker.papers.provenance import found_with
from roamcheck.checker.papers.random_scenarios import GenerationLimits, draw_scenario
from roamcheck.checker.questions.samples import Generation
from roamcheck.checker.support.facts import Fact, detail
from roamcheck.checker.support.text import plural
from roamcheck.checker.verdicts.ending import Command, Ending, Word
from roamcheck.checker.verdicts.exit_code import ExitCode
from roamcheck.model.papers.scenario import Scenario, to_toml
from roamcheck.model.papers.scenario.serializer import as_json_output
from roamcheck.nodes.errors import UsageError
from roamcheck.spec.protocols import PROTOCOLS

from . import generation
from .enumerate import parse_kinds


def upper_bounds(question: Generation) -> tuple[int, int]:
    """Return the maximum numbers of brokers and subscribers. Unlike `hunt`, this refuses ranges."""
    return (
        single_size("--brokers", question.brokers, default=4, allowed=range(2, 13)),
        single_size("--subscribers", question.subscribers, default=1, allowed=range(1, 7)),
    )


def single_size(flag: str, sizes: range | None, default: int, allowed: range) -> int:
    if sizes is None:
        return default
    if len(sizes) > 1 or sizes[0] not in allowed:
        raise UsageError(
            f"with --generate, {flag} takes one number from {allowed[0]} to {allowed[-1]}; leave"
            " out --generate to hunt at any size"
        )
    return sizes[0]


def draw_scenarios(question: Generation) -> list[Scenario]:
    """Return the random scenarios, smallest first."""
    count = question.generate
    protocol, _ = split_protocol(question.protocol or "mft-pubsub")
    if protocol not in PROTOCOLS:
        raise UsageError(f"unknown protocol {protocol!r}; choose from {', '.join(PROTOCOLS)}")
    if not generation.repeats_old_seed(["seed", "budget"], ["moves", "kinds"]):
        return sorted(draw_scripted(question, count, protocol), key=size)
    bounds = GenerationLimits(count, *upper_bounds(question), question.budget)
    make = partial(draw_scenario, limits=bounds, protocol=protocol)
    if question.strategy == "hypothesis":
        with report.counting("scenarios", count) as tick:
            scenarios: list[Scenario] = search.import_hypothesis_guide().generate_examples(
                make, count, question.seed, tick
            )
    else:
        random = Random(question.seed)
        scenarios = [make(random.randrange) for _ in range(count)]
    return sorted(scenarios, key=size)


def draw_scripted(question: Generation, count: int, protocol: str) -> Iterator[Scenario]:
    """Return random scenarios that list their moves, within `--brokers` and `--subscribers`."""
    max_brokers, max_subscribers = upper_bounds(question)
    sizes = tuple(
        ScenarioSize(brokers=brokers, subscribers=subscribers, moves=moves)
        for brokers in range(2, max_brokers + 1)
        for subscribers in range(1, max_subscribers + 1)
        for moves in question.moves or [1]
    )
    bounds = EnumerationBounds(sizes, parse_kinds(question.kinds))
    return generation.draw_scenarios(
        generation.with_default_moves(bounds, [protocol]),
        count,
        question.seed,
        hypothesis=question.strategy == "hypothesis",
    )


def size(scenario: Scenario) -> tuple[int, int, int]:
    """Return a sort key: the numbers of brokers, of subscribers, and of moves."""
    free = scenario.free
    moves = len(scenario.moves) + free.publish + free.broker_moves + free.client_moves
    return len(scenario.brokers), len(scenario.subscribers), moves


def sample_generated(
    reporter: Reporter, sample: Callable[[Generation], ExitCode], question: Generation
) -> ExitCode:
    """Find the smallest drawn scenario that fails, and `sample` it for the violated property."""
    try:
        failing = find_failing_scenario(question, reporter)
    except KeyboardInterrupt:
        reporter.conclude(Ending(Word.UNDECIDED, "interrupted before any scenario had failed"))
        return ExitCode.INTERRUPTED
    if failing is None:
        return ExitCode.UNDECIDED
    scenario, violated = failing
    by_swarm = replace(question, strategy="swarm", database=None, targets=True)
    return sample(replace(by_swarm, target=scenario, properties=violated))


def find_failing_scenario(question: Generation, reporter: Reporter) -> tuple[Scenario, str] | None:
    """Report and return the smallest drawn scenario that fails, with the violated property."""
    lines = reporter.lines
    max_brokers, _ = upper_bounds(question)
    report.warn("warning: --generate is deprecated; use `roamcheck hunt` instead")
    scenarios = draw_scenarios(question)
    runs = question.examples
    seed = question.seed

    def violated(scenario: Scenario, properties: tuple[str, ...]) -> list[str]:
        """Sample the scenario, and return the required properties that it violates."""
        with report.redirect_model_output():
            system = replace(question, target=scenario, properties=properties).load()
        result = api.search(
            system, strategy="swarm", examples=runs, steps=question.steps, seed=seed
        )
        if result.stats.interrupted:
            raise KeyboardInterrupt
        return [name for name in result.traces if result[name].required]

    with report.status("generating") as show:
        for count, scenario in enumerate(scenarios, 1):
            show(f"{count:,} of {len(scenarios):,} scenarios")
            for name in violated(scenario, tuple(question.selected)):
                # The later search looks for this property alone. Confirm that sampling finds the
                # violation that way too.
                if violated(scenario, (name,)):
                    config = to_config(scenario, question)
                    saved = replace(config.effective_scenario(), protocol=config.protocol)
                    saved = found_with(saved, config.variant, question.mutant)
                    report_scenario(saved, name, count, lines, reporter.folder)
                    return scenario, name
    bound = (
        f"{len(scenarios):,} scenarios of at most {max_brokers} brokers,"
        f" {runs:,} runs of each by swarm, seed {seed}"
    )
    lines.add({"scenario": None, "drawn": len(scenarios), "bound": bound})
    if not lines.quiet:
        with report.redirect_model_output():
            system = replace(question, target=replace(scenarios[0], title="")).load()
        facts = [
            Fact("each run", f"at most {plural(question.steps, 'step')}"),
            *system.heading()[1:],
            *(detail("drawn", f"{each.name}: {each.title}") for each in scenarios),
        ]
        flags = given_words("protocol", "readings", "reading", "world", "mutant", "properties")
        hunt = Command.of("hunt", "--brokers", "2-32", *flags, purpose="to try larger networks")
        headline = f"nothing was found within {bound}"
        reporter.conclude(Ending(Word.UNDECIDED, headline, facts=facts, commands=[hunt]))
    return None


def report_scenario(
    scenario: Scenario,
    violated: str,
    count: int,
    lines: report.JsonLines,
    folder: TraceFolder | None,
) -> None:
    """Print and save the `count`th random scenario, which violates the property `violated`."""
    data = as_json_output(scenario)
    lines.add({"scenario": scenario.name, "drawn": count, "breaches": violated, "generated": data})
    shown = f"\n\n{to_toml(scenario)}"
    if folder is not None:
        path = save_scenario(to_toml(scenario), folder.path, scenario.name)
        if path is not None and not report.is_verbose():
            shown = f" {path}"
    if not lines.quiet:
        report.say(f"scenario {count:,} violates {violated}:{shown}")
