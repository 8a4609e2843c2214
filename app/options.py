"""Command-line options that several commands share, and their conversion to API arguments."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from importlib.util import find_spec
from typing import TYPE_CHECKING, Any, TypedDict

import click
from click.core import ParameterSource

from roamcheck.app import report
from roamcheck.checker.core.loading.factories import as_params
from roamcheck.checker.core.system.system import System
from roamcheck.checker.core.verdicts.verdict import ExitCode
from roamcheck.checker.loader import LOAD_OPTIONS, Target, load
from roamcheck.model.worlds import ASSUMPTIONS, WORLDS
from roamcheck.nodes.errors import EngineSetupError, ModelError, UsageError

if TYPE_CHECKING:
    from roamcheck.checker.pubsub.config import ScenarioConfig
    from roamcheck.checker.pubsub.variants.variant import ProtocolChoice
    from roamcheck.model.scenario import Scenario

BOTH_WORLDS = "both"


class ConfigOptions(TypedDict):
    """The options that select the protocol, readings, assumptions and properties."""

    world: str | None
    protocol: ProtocolChoice | None
    readings: str | None
    reading: tuple[str, ...]
    in_flight: str | None
    bounce: str | None
    client_links: str | None
    radio: str | None
    notice: str | None
    losses: int | None
    periods: int | None
    repeats: int | None
    properties: tuple[str, ...]


class EnumerationOptions(TypedDict):
    """The bounds and constraints of `--enumerate`."""

    enumerating: bool
    brokers: range
    components: range
    subscribers: range
    publishers: range
    filters: range
    events: range
    moves: range
    overlay: str
    kinds: str | None
    leaders: str
    unordered: bool
    where: tuple[str, ...]
    at_most: int | None
    yes: bool


class OverlapOptions(TypedDict):
    """The bounds of a check of every small network."""

    concurrent_moves: int | None
    pending: int | None


class CheckOptions(ConfigOptions, EnumerationOptions, OverlapOptions):
    """The options of `check`."""

    engine: str
    master: str | None
    conf: tuple[str, ...]
    partitions: int | None
    workers: int
    no_reduction: bool
    fingerprint_bits: str
    max_memory: int | None
    checkpoint: str | None
    resume: bool
    max_states: int | None
    max_depth: int | None
    seconds: float | None
    deviations: int | None
    first: bool
    strict: bool
    audit: int | None
    mutant: str | None
    counts: bool
    cost: bool
    debug: bool


RADIO = click.option(
    "--radio",
    type=click.Choice(ASSUMPTIONS["radio"]),
    help="Whether messages may be lost, and whether the sender detects a loss.",
)
CONFIG_OPTIONS = (
    click.option(
        "--protocol",
        metavar="NAME",
        help="See `roamcheck list protocols`, or name a variant's FILE.py (default: the file's,"
        " else mft-pubsub).",
    ),
    click.option(
        "--readings",
        metavar="SET",
        help="Replace the file's readings by a named set: printed, amended.",
    ),
    click.option(
        "--reading",
        multiple=True,
        metavar="NAME=VALUE",
        help="Interpret an ambiguous passage (repeatable); see `roamcheck list readings`.",
    ),
    click.option(
        "--in-flight",
        type=click.Choice(ASSUMPTIONS["in-flight"]),
        help="What happens to PUB and REP messages in flight when their link goes down.",
    ),
    click.option(
        "--bounce",
        type=click.Choice(ASSUMPTIONS["bounce"]),
        help="When an undelivered message returns to its sender.",
    ),
    click.option(
        "--client-links",
        type=click.Choice(ASSUMPTIONS["client-links"]),
        help="Whether client messages are queued, or delivered in the same step.",
    ),
    RADIO,
    click.option(
        "--notice",
        type=click.Choice(ASSUMPTIONS["notice"]),
        help="Whether the two ends of a link detect a disconnect together or separately.",
    ),
    click.option(
        "--losses",
        type=click.IntRange(0, 1000),
        metavar="N",
        help="How many messages may be lost (default: the model's).",
    ),
    click.option(
        "--repeats",
        type=click.IntRange(0, 1000),
        metavar="N",
        help="Premature retransmissions allowed on acknowledged links (default: the file's).",
    ),
    click.option(
        "--periods",
        type=click.IntRange(0, 1000),
        metavar="N",
        help="How many heartbeat periods to explore; 0 means no limit (default: the file's;"
        " 4 if the state space may be infinite).",
    ),
    click.option(
        "--property",
        "properties",
        multiple=True,
        metavar="NAME",
        help="Check only this property (repeatable).",
    ),
)


TRACE_OPTIONS = (
    click.option(
        "--traces",
        metavar="DIR",
        help=(
            "Write a trace per violation to DIR (default: roamcheck-traces, nothing with --json -)."
        ),
    ),
    click.option(
        "--tell",
        type=click.Choice(["shortest", "all", "none"]),
        default="shortest",
        help="Which counterexamples to print step by step.",
    ),
    click.option(
        "--mutant",
        metavar="NAME",
        help=("Inject a bug into the algorithms (see `roamcheck list mutants`); saves no traces."),
    ),
)


SPARK_OPTIONS = (
    click.option(
        "--master",
        metavar="URL",
        help="Spark master URL (default: that of spark-submit, else local[*]).",
    ),
    click.option(
        "--conf",
        multiple=True,
        metavar="NAME=VALUE",
        help="Set a Spark property (repeatable).",
    ),
    click.option(
        "--partitions",
        type=click.IntRange(1, 10_000),
        metavar="N",
        help="Number of state space partitions (default: one per Spark core).",
    ),
)


def add_options(*groups: tuple[Callable[..., Any], ...]) -> Callable[..., Any]:
    """Return a decorator that adds the given groups of click options, in order."""

    def add(command: Callable[..., Any]) -> Callable[..., Any]:
        # Click lists options in the reverse of the order in which decorators are applied.
        for option in reversed([option for group in groups for option in group]):
            command = option(command)
        return command

    return add


config_options = add_options(CONFIG_OPTIONS)
trace_options = add_options(TRACE_OPTIONS)
spark_options = add_options(SPARK_OPTIONS)


class ByteSize(click.ParamType[int]):
    """A number of bytes, written with the suffix K, M, G or T."""

    name = "size"

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> int:
        """Return the number of bytes. Units are powers of 1024, with or without "B" or "iB"."""
        match = re.fullmatch(r"(\d+(?:\.\d+)?)\s*([KMGT])(?:i?B)?", str(value), re.IGNORECASE)
        if match is None:
            self.fail(f"expected a size such as 4G or 800M, got {value!r}", param, ctx)
        exponent = "KMGT".index(match[2].upper()) + 1
        return int(float(match[1]) * 1024**exponent)


def set_option(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add `--set`, which passes parameters to a Python model."""
    text = "Pass a parameter to the function that builds the network (repeatable)."
    return click.option("--set", "given", multiple=True, metavar="NAME=VALUE", help=text)(command)


def model_option(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add `--model`, which names the Python model of a trace."""
    text = "The Python model in which TRACE was recorded; not needed for scenarios."
    return click.option("--model", metavar="FILE.py", help=text)(command)


def json_option(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add `--json FILE|-`."""
    text = "Write JSON to FILE; with -, print JSON instead of text."
    return click.option("--json", "json_to", metavar="FILE|-", help=text)(command)


def common_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add `--json` and `--debug`."""
    text = "Show the traceback of an internal error."
    return click.option("--debug", is_flag=True, expose_value=False, help=text)(
        json_option(command)
    )


def refuse(error: Exception) -> ExitCode:
    """Print `error` on standard error and return the exit code for bad input."""
    report.warn(f"error: {error}")
    return ExitCode.USAGE


def refuse_target(target: str, error: Exception, lines: report.JsonLines) -> ExitCode:
    """Report bad input for one target, on standard error and as JSON."""
    lines.add(
        {"scenario": None, "network": None, "name": target, "file": target, "error": str(error)}
    )
    # Put the target before an error in the model, unless the message already starts with it.
    names_target = not isinstance(error, ModelError) or str(error).startswith(target)
    return refuse(error if names_target else UsageError(f"{target}: {error}"))


def given_options(names: Iterable[str]) -> list[str]:
    """Return the flags of those parameters among `names` that the user passed."""
    context = click.get_current_context()
    selected = set(names)
    return [
        param.opts[0]
        for param in context.command.params
        if param.name in selected
        and context.get_parameter_source(param.name) is ParameterSource.COMMANDLINE
    ]


def warn_unused(names: Iterable[str], when: str) -> None:
    """Warn about options that cannot affect a verdict and have no effect in this call."""
    for flag in given_options(names):
        report.warn(f"warning: {flag} has no effect {when}")


def reject_options(names: Iterable[str], why: str) -> None:
    """Refuse options that do not apply, and that could misreport a verdict if ignored."""
    if flags := given_options(names):
        raise UsageError(f"{flags[0]} {why}")


def require_z3(feature: str) -> None:
    """Raise EngineSetupError, with installation instructions, if Z3 is missing."""
    from roamcheck.checker.core.support.extras import install_hint

    if find_spec("z3") is None:
        raise EngineSetupError(f"{feature} needs Z3; install it: {install_hint('guides')}")


def parse_assignments(assignments: Sequence[str], option: str) -> dict[str, str]:
    """Parse the NAME=VALUE arguments of a repeatable option. Raises UsageError."""
    values: dict[str, str] = {}
    for text in assignments:
        name, equals, value = text.partition("=")
        if not equals:
            raise UsageError(f"{option} {text!r}: expected NAME=VALUE")
        if values.get(name, value) != value:
            report.warn(f"warning: {option} {name} is given twice; the last value is used")
        values[name] = value
    return values


def world_option(*extra_choices: str) -> Callable[..., Any]:
    """Return a decorator that adds `--world`."""
    return click.option(
        "--world",
        type=click.Choice([*WORLDS, *extra_choices]),
        help="Network assumptions. real: each end of a link detects a disconnect separately; ideal:"
        " both at once (default: the model's, else real).",
    )


def load_options(options: Mapping[str, Any], params: Sequence[str] = ()) -> dict[str, Any]:
    """Return the keywords of `load` for a command's options and its `--set` values."""
    assumptions = {name: options.get(name.replace("-", "_")) for name in ASSUMPTIONS}
    return {name: options.get(name) for name in LOAD_OPTIONS} | {
        "params": as_params(parse_assignments(params, "--set")),
        "reading": parse_assignments(options.get("reading", ()), "--reading"),
        "assumptions": {name: value for name, value in assumptions.items() if value is not None},
    }


def load_target(target: Target, options: Mapping[str, Any], params: Sequence[str] = ()) -> System:
    """Load a target with a command's options. What the model prints goes to standard error."""
    with report.redirect_model_output():
        return load(target, **load_options(options, params)).select(options.get("properties", ()))


def to_config(scenario: Scenario, options: ConfigOptions) -> ScenarioConfig:
    """Return the configuration for the features that apply only to scenarios."""
    from roamcheck.checker.pubsub.config import make_config

    # A scenario's configuration has no parameters, and an injected bug is applied separately.
    keywords = {k: v for k, v in load_options(options).items() if k not in ("params", "mutant")}
    return make_config(scenario, properties=options["properties"], **keywords)
