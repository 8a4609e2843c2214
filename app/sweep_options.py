"""The options of the commands that run or read a sweep: its configurations, limits and session."""

from importlib.util import find_spec
from pathlib import Path

import click

from roamcheck.checker.core.storage.files import require_writable_folder
from roamcheck.checker.core.support.extras import install_hint
from roamcheck.checker.core.support.options import MAX_RUN_LENGTH, STRATEGIES
from roamcheck.checker.sweeps.locations import parse_location
from roamcheck.model.scenario import ASSUMPTIONS, WORLDS
from roamcheck.nodes.errors import EngineSetupError, UsageError
from roamcheck.spec.readings import NAMED_SETS

from .options import BOTH_WORLDS, EnumerationOptions, OverlapOptions, parse_assignments, warn_unused

ALL = "all"
DEFAULT_SEEDS = 3
RESUME_HINT = "finished jobs are kept; pass --resume to continue"

AXIS_OPTIONS = (
    click.option(
        "--protocol",
        "protocols",
        multiple=True,
        metavar="NAME",
        help="A protocol, a variant's FILE.py, or all (repeatable; default: the scenario's).",
    ),
    click.option(
        "--readings",
        multiple=True,
        type=click.Choice([*NAMED_SETS, ALL]),
        help="Named set of readings (repeatable; default: the scenario's).",
    ),
    click.option(
        "--reading",
        multiple=True,
        metavar="NAME=VALUE",
        help="Override one reading in all jobs (repeatable).",
    ),
    click.option(
        "--mutant",
        "mutants",
        multiple=True,
        metavar="NAME",
        help="In a hunt or a scope, inject a bug (repeatable; see `roamcheck list mutants`).",
    ),
    click.option(
        "--world",
        "worlds",
        multiple=True,
        type=click.Choice([*WORLDS, BOTH_WORLDS]),
        help="Network assumptions, as in `check` (repeatable).",
    ),
    click.option(
        "--in-flight",
        multiple=True,
        type=click.Choice(ASSUMPTIONS["in-flight"]),
        help="What happens to messages in flight when their link goes down (repeatable).",
    ),
    click.option(
        "--bounce",
        multiple=True,
        type=click.Choice(ASSUMPTIONS["bounce"]),
        help="When an undelivered message returns to its sender (repeatable).",
    ),
    click.option(
        "--client-links",
        multiple=True,
        type=click.Choice(ASSUMPTIONS["client-links"]),
        help="Whether client messages are queued or delivered instantly (repeatable).",
    ),
    click.option(
        "--radio",
        "radios",
        multiple=True,
        metavar="LOSS",
        help=(
            "Message loss: reliable, detected[:N] or silent[:N], for at most N losses (repeatable);"
            " no N with --loss or in a scope. A scenario that sets its own losses keeps them."
        ),
    ),
    click.option(
        "--loss",
        multiple=True,
        metavar="[KEY=]P,…",
        help="Compute probabilities at these rates of loss, as in `probability` (repeatable).",
    ),
    click.option(
        "--property",
        "properties",
        multiple=True,
        metavar="NAME",
        help="Check only this property (repeatable).",
    ),
)
LIMIT_OPTIONS = (
    click.option(
        "--max-states",
        type=click.IntRange(min=1),
        default=100_000,
        show_default=True,
        metavar="N",
        help="State limit for each configuration. A scope has none by default.",
    ),
    click.option(
        "--seeds",
        type=click.IntRange(min=0),
        default=DEFAULT_SEEDS,
        show_default=True,
        metavar="N",
        help=(
            "Number of random searches for each configuration that exceeds --max-states, or of"
            " runs for each configuration of a hunt."
        ),
    ),
    click.option(
        "--seed",
        type=click.IntRange(0, 2**62),
        default=0,
        show_default=True,
        metavar="N",
        help="Seed of the first random search, and of --generate.",
    ),
    click.option(
        "--strategy",
        type=click.Choice(STRATEGIES),
        default="swarm",
        show_default=True,
        help="How a random search chooses steps.",
    ),
    click.option(
        "--examples",
        type=click.IntRange(1, 10_000_000),
        default=200,
        show_default=True,
        metavar="N",
        help="Runs per random search.",
    ),
    click.option(
        "--steps",
        type=click.IntRange(1, MAX_RUN_LENGTH),
        default=200,
        show_default=True,
        metavar="N",
        help="Maximum steps per run.",
    ),
)

NO_SPARK = "none"  # as --master
SPARK_OPTIONS = (
    click.option(
        "--master",
        metavar="URL",
        help=(
            "Spark master URL, or sc://HOST for Spark Connect (default: spark-submit's, or"
            f" local[*]); {NO_SPARK} runs in one process without Spark."
        ),
    ),
    click.option(
        "--conf", multiple=True, metavar="NAME=VALUE", help="A Spark property (repeatable)."
    ),
)


def require_extra(folder: str, *, on_spark: bool) -> None:
    """Raise EngineSetupError if a package is missing, and name the smallest extra that will do."""
    has_pyarrow = find_spec("pyarrow") is not None
    if on_spark and find_spec("pyspark") is None:
        advice = install_hint("spark")
        if isinstance(parse_location(folder), Path):  # only Spark can open a URI
            condition = "" if has_pyarrow else ", which needs only the extra `sweeps`"
            advice = f"pass --master {NO_SPARK}{condition}, or {advice}"
        raise EngineSetupError(f"pyspark is not installed: {advice}")
    if not has_pyarrow:
        advice = install_hint("spark" if on_spark else "sweeps")
        raise EngineSetupError(f"pyarrow is not installed: {advice}")


def local_folder(option: str, value: str | None) -> Path | None:
    """Return the writable folder that a path or a `file:` URI names. Raises RoamcheckError."""
    if value is None:
        return None
    if not isinstance(location := parse_location(value), Path):
        raise UsageError(f"{option} must be a folder on this machine, got {value}")
    # Keep a plain path as the user spelled it, since it is printed.
    path = Path(value) if Path(value).absolute() == location else location
    require_writable_folder(path)
    return path


def spark_properties(master: str | None, conf: tuple[str, ...]) -> dict[str, str]:
    """Parse --conf, and warn if it has no effect. Raises UsageError."""
    if master == NO_SPARK:
        warn_unused(["conf"], "with --master none")
    return parse_assignments(conf, "--conf")


class SweepOptions(EnumerationOptions, OverlapOptions):
    """The options of `sweep`, which checks every combination of the repeatable ones."""

    protocols: tuple[str, ...]
    readings: tuple[str, ...]
    reading: tuple[str, ...]
    mutants: tuple[str, ...]
    worlds: tuple[str, ...]
    in_flight: tuple[str, ...]
    bounce: tuple[str, ...]
    client_links: tuple[str, ...]
    radios: tuple[str, ...]
    loss: tuple[str, ...]
    properties: tuple[str, ...]
    max_states: int
    seeds: int
    seed: int
    strategy: str
    examples: int
    steps: int
    master: str | None
    conf: tuple[str, ...]
    generate: int | None
    regressions: bool
    nodes: str | None
    deviations: int | None
