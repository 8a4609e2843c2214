"""The papers' brokers and clients are ordinary nodes: only their handlers change their state."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from roamcheck.checker.papers.config import ScenarioConfig
from roamcheck.checker.papers.scenario_files import bundled_scenarios, load_scenario
from roamcheck.model.interface import Model, StepKind, fire
from roamcheck.model.papers.build import build
from roamcheck.model.papers.layout import ScenarioLayout
from roamcheck.nodes.interface import NodeState
from roamcheck.spec.messages import Pub, PubFor, Sub
from roamcheck.spec.protocols import PROTOCOLS
from roamcheck.spec.pubsub import BrokerNode, family
from support.footprints import enabled, walk
from support.ideal_world import ideal_config
from support.runs import without_rests


def test_a_broker_runs_outside_the_checker() -> None:
    protocol_family = family(
        "mft-pubsub-r", {"e": frozenset({"f"})}, subscribers=["s"], publishers=["p"]
    )  # type: ignore[dict-item,list-item]
    broker = NodeState(
        BrokerNode(protocol_family.protocol.broker.fresh("b1", (), (), (), None), protocol_family),
        frozenset(),
    )  # type: ignore[arg-type]
    sent: list[Any] = []
    for event, other, *message in (
        ("link_up", "s"),
        ("receive", "s", Sub("f", "s", 1)),  # type: ignore[arg-type]
        ("link_up", "p"),
        ("link_up", "b2"),
        ("opened", "b2", None),
        ("receive", "p", Pub("e")),  # type: ignore[arg-type]
        ("link_down", "s"),
        ("receive", "b2", PubFor("e", ("s",))),  # type: ignore[arg-type]
    ):
        if event == "link_up":
            broker = broker.with_link(str(other))
        ((broker, sends),) = broker.react("b1", event, other, *message)
        sent += [send for send in sends if isinstance(send, tuple) and event == "receive"]
    assert sent == [("s", Pub("e"))]  # type: ignore[arg-type]
    assert broker.node.own.queue("s") == ("e",)


@contextmanager
def recording_calls(layout: ScenarioLayout) -> Iterator[list[str]]:
    """Record the nodes whose handlers run inside the block."""
    called: list[str] = []
    react = ScenarioLayout.react

    def record(node: str, state: Any, event: str, *arguments: Any, **keywords: Any) -> Any:
        called.append(node)
        return react(layout, node, state, event, *arguments, **keywords)

    layout.react = record  # type: ignore[method-assign]
    yield called
    del layout.react  # type: ignore[attr-defined]


def queued_config(name: str, protocol: str) -> ScenarioConfig:
    """Return the scenario's configuration with queued client links."""
    options = {"client-links": "queued"}
    return ideal_config(load_scenario(name), protocol=protocol, assumptions=options, world="real")


@pytest.mark.parametrize("protocol", ["modular", "mft-pubsub", "mft-pubsub-r"])
def test_nodes_change_only_through_their_handlers(protocol: str) -> None:
    for name in bundled_scenarios():
        config = queued_config(name, protocol)
        if config.why_not_applicable() is None:
            layout = config.layout()
            check_locality(layout, build(layout))


def check_locality(layout: ScenarioLayout, model: Model) -> None:
    """Assert along random walks that steps change only the nodes whose handlers run."""
    for state in walk(model, seed=5, states=12):
        for step, after in enabled(model, state):
            old, new = ([*map(without_rests, each)] for each in (state, after))
            changed = {
                who for who in layout.nodes if old[layout.slot[who]] != new[layout.slot[who]]
            }
            with recording_calls(layout) as who:
                fire(model, step, state)
            assert changed <= set(who), f"{step} changes {changed}, and {who} react"
            if step.kind is StepKind.PROTOCOL:  # one node, apart from auxiliary updates
                before, then = ({*at[layout.overlay].links} for at in (state, after))
                joined = {end for pair in before ^ then for end in pair}
                others = set(who) - set(layout.subscriber) - joined
                assert len(others) <= (not joined), f"{step} has {who} react"


def test_node_factory_can_be_built_for_every_protocol() -> None:
    assert [family(name, {}).protocol.name for name in PROTOCOLS] == list(PROTOCOLS)
