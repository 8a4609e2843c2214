"""The options of `roamcheck sweep` that choose its configurations and bound its jobs."""

import click

from roamcheck.app.options import BOTH_WORLDS
from roamcheck.checker.core.support.options import MAX_RUN_LENGTH, STRATEGIES
from roamcheck.model.scenario import ASSUMPTIONS, WORLDS
from roamcheck.spec.readings import NAMED_SETS

ALL = "all"
DEFAULT_SEEDS = 3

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
            "Message loss: reliable, detected:N or silent:N (repeatable); with --loss, detected or"
            " silent. A scenario that sets its own losses keeps them."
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
        help="State limit for each configuration.",
    ),
    click.option(
        "--seeds",
        type=click.IntRange(min=0),
        default=DEFAULT_SEEDS,
        show_default=True,
        metavar="N",
        help="Number of random searches for each configuration that exceeds --max-states.",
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
