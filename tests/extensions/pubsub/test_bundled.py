"""Two independent oracles, the judge and that of scenarios, agree on the bundled protocols."""

from random import Random

import pytest

from roamcheck import check, pubsub
from roamcheck.spec.protocols import PROTOCOLS

# For each kind, the move that a protocol must support, and the scenario's budgets.
KINDS = {
    "client-move": ("detach", "client-moves = 1"),
    "announced-move": ("detach", "client-moves = 1"),
    "join": ("attach", "join = 1"),
    "subscribe": ("subscribe", "subscribe = 1"),
    "unsubscribe": ("unsubscribe", "unsubscribe = 1"),
    "migrate": ("migrate", "broker-moves = 1"),
    "link-down": ("link-down", "link-failures = 1\nmerges = 1"),
    "crash-durable": ("crash", "crashes = 1\nmerges = 1"),
    "crash-volatile": ("crash", "volatile-crashes = 1\nmerges = 1"),
}
NAMES = {"no_loss": "delivered", "no_duplicate": "no-duplicate", "no_phantom": "no-phantom"}
# The repair takes every kind. The others share most of their handlers, so they take kinds in turn.
ROWS = [
    (name, kind)
    for row, (name, protocol) in enumerate(PROTOCOLS.items())
    for column, (kind, (move, _)) in enumerate(KINDS.items())
    if move in protocol.moves and (name == "mft-pubsub-r" or (row + column) % 2)
]


def scenario(brokers, kind, home, topic):
    publishers = "".join(
        f'[publishers.p{b}]\nat = "{b}"\n'
        f'[events.e{b}]\nfrom = "p{b}"\nattributes = {{ a = 1, b = {int("b" in topic)} }}\n'
        for b in brokers
    )
    return f"""
format = "roamcheck-scenario/3"
name = "twin"
[network]
leaders = ["b2"]
links = {[[b, "b2"] for b in brokers if b != "b2"]}
[filters]
a = {{ a = 1 }}
b = {{ b = 1 }}
[subscribers.s1]
{"" if kind == "join" else f"at = {home!r}"}
filters = ["a"]
{publishers}
[start]
subscriptions = "settled"
[free]
publish = 1
{KINDS[kind][1]}
"""


@pytest.mark.parametrize(("protocol", "kind"), ROWS)
def test_the_judge_agrees_with_scenarios(protocol, kind, tmp_path):
    rng = Random(f"{protocol} {kind}")
    world, topic = rng.choice(["real", "ideal"]), rng.choice(["a", "ab"])
    brokers = ["b1", "b2", "b3"] if kind == "migrate" else ["b1", "b2"]
    expected = set()
    for home in brokers[:2]:  # b3 mirrors b1
        path = tmp_path / f"{home}.toml"
        path.write_text(scenario(brokers, kind, home, topic))
        result = check(path, protocol=protocol, world=world, properties=[*NAMES.values()])
        expected |= {name for name, twin in NAMES.items() if not result[twin].ok}
    params = {"brokers": len(brokers), "kinds": kind, "moves": 1, "events": 1, "topics": topic}
    result = check(pubsub.bundled(protocol), params=params, world=world)
    assert result["something_is_owed"].ok
    assert {name for name in NAMES if not result[name].ok} == expected
