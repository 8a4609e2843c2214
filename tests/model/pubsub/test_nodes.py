"""The papers' brokers and clients are nodes: each reacts by itself, and moves do nothing to them
besides.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from roamcheck.checker.pubsub.config import ScenarioConfig
from roamcheck.checker.pubsub.scenario_files import bundled_scenarios, load_scenario
from roamcheck.model.interface import Model, StepKind, fire
from roamcheck.model.pubsub.build import build
from roamcheck.model.pubsub.world import World
from roamcheck.spec.messages import Pub, PubFor, Sub
from roamcheck.spec.node import Place
from roamcheck.spec.protocols import PROTOCOLS
from roamcheck.spec.pubsub import BrokerNode, family
from support.footprints import enabled, walk
from support.ideal_world import ideal_config


def test_a_broker_runs_outside_the_checker() -> None:
    """It is told of links and messages, and answers."""
    of = family("mft-pubsub-r", {"e": frozenset({"f"})}, subscribers=["s"], publishers=["p"])  # type: ignore[dict-item,list-item]
    broker = Place(BrokerNode(of.protocol.broker.fresh("b1", (), (), (), None), of), frozenset())  # type: ignore[arg-type]
    said: list[Any] = []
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
        said += [send for send in sends if isinstance(send, tuple) and event == "receive"]
    assert said == [("s", Pub("e"))]  # type: ignore[arg-type]
    assert broker.node.own.queue("s") == ("e",)


@contextmanager
def noted(world: World) -> Iterator[list[str]]:
    """Who reacts to something meanwhile."""
    who: list[str] = []
    react = World.react

    def listening(me: str, place: Any, event: str, *arguments: Any) -> Any:
        who.append(me)
        return react(world, me, place, event, *arguments)

    world.react = listening  # type: ignore[method-assign]
    yield who
    del world.react  # type: ignore[attr-defined]


def asked(name: str, protocol: str) -> ScenarioConfig:
    """The scenario, with clients that talk through channels."""
    options = {"client-links": "queued"}
    return ideal_config(load_scenario(name), protocol=protocol, assumptions=options, world="real")


@pytest.mark.parametrize("protocol", ["modular", "mft-pubsub", "mft-pubsub-r"])
@pytest.mark.integration
def test_a_protocol_step_changes_one_node_and_a_move_only_has_nodes_react(protocol: str) -> None:
    for name in bundled_scenarios():
        of = asked(name, protocol)
        if of.why_not_applicable() is None:
            world = of.world()
            see_who_changes(world, build(world))


def see_who_changes(world: World, model: Model) -> None:
    """Walk, and hold each step to the rule."""
    for state in walk(model, seed=5, states=12):
        for step, after in enabled(model, state):
            changed = {
                who for who in world.nodes if state[world.slot[who]] != after[world.slot[who]]
            }
            with noted(world) as who:
                fire(model, step, state)
            assert changed <= set(who), f"{step} changes {changed}, and {who} react"
            if step.kind is StepKind.PROTOCOL:  # those who take note of a ghost apart
                before, then = ({*at[world.overlay].links} for at in (state, after))
                joined = {end for pair in before ^ then for end in pair}
                others = set(who) - set(world.subscriber) - joined
                assert len(others) <= (not joined), f"{step} has {who} react"


def test_every_protocol_has_a_family() -> None:
    assert [family(name, {}).protocol.name for name in PROTOCOLS] == list(PROTOCOLS)
