"""`roamcheck check --cost`: what a protocol costs at most, in numbers and as a table."""

from __future__ import annotations

from typing import Any

import click

from roamcheck.app import report
from roamcheck.checker.pubsub.config import ScenarioConfig
from roamcheck.checker.pubsub.costs import MOST, Cost, cost

cost_option = click.option(
    "--cost",
    is_flag=True,
    help="Also tell the most messages of a run, and the links and matchings of the longest chains.",
)


def cost_of(asked: ScenarioConfig, most: int | None) -> dict[str, Any]:
    """What `--cost` adds to the verdict object; null: a run goes round for ever, and there is no
    most.
    """
    with report.progress(f"{asked.scenario.name}, cost") as observe:
        found = cost(asked, most or MOST, observe)
    return {"cost": {"unknown": found} if isinstance(found, str) else record(found)}


def record(found: Cost) -> dict[str, Any]:
    """The cost as data."""
    chains = {name: chain and chain._asdict() for name, chain in found.chains.items()}
    return {"messages": found.messages, "chains": chains}


def tell_cost(found: dict[str, Any]) -> None:
    """The same as a table."""
    if "unknown" in found:
        report.say(f"cost unknown: {found['unknown']} (--max-states says how many are looked at)")
        return
    said = found["messages"]
    most = "no most, since a run may go round for ever" if said is None else f"at most {said:,}"
    report.say(f"messages in a run: {most}; the longest chain, by what begins it:")
    report.table(
        ("begins with", "client links", "broker links", "matched or handled"),
        [
            (name, *(map(str, chain.values()) if chain else ["without end"] * 3))
            for name, chain in found["chains"].items()
        ],
    )
