"""Report how many messages a scenario sends in the worst case, for `roamcheck check --cost`."""

from __future__ import annotations

from typing import Any

from roamcheck.app.cli.options.common import to_config
from roamcheck.app.cli.terminal import report
from roamcheck.checker.loader import read_scenario
from roamcheck.checker.questions.checks import Check
from roamcheck.model.papers.scenario import Scenario
lazy from roamcheck.checker.papers.config import ScenarioConfig
lazy from roamcheck.checker.papers.costs import (
    DEFAULT_MAX_STATES,
    Cost,
    require_countable_messages,
    worst_case_cost,
)


def countable_config(question: Check) -> ScenarioConfig:
    """Return the target's configuration, or refuse it if its messages cannot be counted."""
    target = question.target
    scenario = target if isinstance(target, Scenario) else read_scenario(str(target))
    config = to_config(scenario, question)
    require_countable_messages(config)
    return config


def cost_record(config: ScenarioConfig, max_states: int | None) -> dict[str, Any]:
    """Return the `cost` entry of the JSON result. A null value means unbounded."""
    with report.progress(f"{config.scenario.name}, cost") as observe:
        result = worst_case_cost(config, max_states or DEFAULT_MAX_STATES, observe)
    # A string is the reason why the cost could not be determined.
    return {"cost": {"unknown": result} if isinstance(result, str) else cost_to_json(result)}


def cost_to_json(result: Cost) -> dict[str, Any]:
    """Return the message count and the longest causal chains. None stands for unbounded."""
    chains = {name: chain and chain._asdict() for name, chain in result.chains.items()}
    return {"messages": result.messages, "chains": chains}


def print_cost(data: dict[str, Any]) -> None:
    """Print the `cost` entry of a JSON result as a table."""
    if "unknown" in data:
        report.say(f"cost unknown: {data['unknown']} (--max-states sets the state limit)")
        return
    messages = data["messages"]
    bound = "unbounded (a cycle keeps sending)" if messages is None else f"at most {messages:,}"
    report.say(f"messages in a run: {bound}; longest causal chains:")
    report.table(
        ("first message", "client links", "broker links", "matched or handled"),
        [
            # A chain has a number for each of the last three columns, or is None if unbounded.
            (name, *(map(str, chain.values()) if chain else ["unbounded"] * 3))
            for name, chain in data["chains"].items()
        ],
    )
