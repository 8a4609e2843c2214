"""The networks that Hypothesis draws, and the moves that can happen in them."""

import os
from functools import cache
from typing import NamedTuple

from hypothesis import HealthCheck, Phase, settings
from hypothesis import strategies as st

from roamcheck import start
from roamcheck.strategies import trees

PUBLISHED = "mft-pubsub"
REPAIRED = "mft-pubsub-r"  # to test your variant of the repair, name its file here

# The topics of each event. At first, every subscriber wants only heat.
EVENTS = {"e1": {"heat"}, "e2": {"heat", "smoke"}, "e3": {"smoke"}}
PROBES = {"heat": "e4", "smoke": "e5"}  # spare events, which test whether a broker has one filter
TOPICS = EVENTS | {e: {topic} for topic, e in PROBES.items()}

# For each kind of move: the budgets that allow it in a scenario, and the actions of its steps.
MOVES = {
    "publish": (["publish"], ["publish"]),
    "move_client": (["client-moves"], ["detach", "attach"]),
    "change_filter": (["subscribe", "unsubscribe"], ["subscribe", "unsubscribe"]),
    "migrate": (["broker-moves"], ["migrate"]),
    "partition": (["link-failures"], ["link-down"]),
    "merge": (["merges"], ["merge"]),
    "lose": (["losses"], ["lose"]),
    "deliver": ([], ["deliver", "return", "notice", "turn", "timeout"]),
}


class Layout(NamedTuple):
    links: tuple[tuple[str, str], ...]  # (parent, child); the first parent is the leader
    publisher: str  # the broker of p1
    homes: tuple[str, ...]  # the brokers of s1, s2, …

    @property
    def brokers(self):
        return sorted({broker for link in self.links for broker in link})


@st.composite
def layouts(draw, brokers="2-4", subscribers=2):
    links = draw(trees(brokers))
    broker = st.sampled_from(["b1", *(child for _, child in links)])
    homes = draw(st.lists(broker, min_size=1, max_size=subscribers))
    return Layout(links, draw(broker), tuple(homes))


def scenario(layout, kinds, times=99, events=EVENTS, source="p1"):
    """Return a scenario in which each of these kinds of move can happen so many times."""
    budgets = {budget: times for kind in kinds for budget in MOVES[kind][0]}
    return {
        "network": {"leaders": [layout.links[0][0]], "links": layout.links},
        "filters": {"heat": {"heat": 1}, "smoke": {"smoke": 1}},
        "subscribers": {
            f"s{k}": {"at": home, "filters": ["heat"]} for k, home in enumerate(layout.homes, 1)
        },
        "publishers": {"p1": {"at": layout.publisher}},
        "events": {
            e: {"from": source, "attributes": dict.fromkeys(sorted(TOPICS[e]), 1)} for e in events
        },
        "start": {"subscriptions": "settled"},
        "free": budgets | {"publish": len(events)},
        "assume": {"radio": "silent"} if "lose" in kinds else {},  # nobody is told of a loss
    }


@cache  # a state is immutable, so runs can share their first
def first_state(
    layout, kinds, events=tuple(EVENTS), readings=(), links="queued", source="p1", **options
):
    target = scenario(layout, kinds, events=events, source=source)
    return start(target, reading=dict(readings), assumptions={"client-links": links}, **options)


def steps(state, kind):
    """Return the enabled steps of one kind, but lose no event before a broker has it."""
    offered = [step for step in state.enabled if step.action in MOVES[kind][1]]
    return [step for step in offered if not step.startswith("lose(p1")]


def examples(count, phases=(Phase.generate, Phase.shrink), **more):
    """Return seeded settings. With THOROUGH=10 in the environment, draw ten times as many anew."""
    factor = int(os.environ.get("THOROUGH", 0))
    return settings(
        max_examples=count * (factor or 1),
        derandomize=not factor,
        database=None,
        deadline=None,
        phases=phases,
        report_multiple_bugs=False,
        suppress_health_check=[HealthCheck.too_slow, HealthCheck.filter_too_much],
        **more,
    )
