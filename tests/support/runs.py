"""Build a small scenario, fire its steps by name, and inspect its slots by name."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from roamcheck.model.interface import Disabled, Model, State, Step, StepKind, fire
from roamcheck.model.papers.scenario import from_data
from roamcheck.spec.messages import Pub
from roamcheck.spec.rest import REST_FIELDS
from roamcheck.spec.state import Subscriber
from support.footprints import enabled
from support.ideal_world import ideal_config

CHAIN = [["b1", "b2"], ["b2", "b3"]]
FORK = [["b1", "b2"], ["b1", "b3"]]
S1_AT_B3 = {"s1": {"at": "b3", "filters": ["f1"]}}
P1_AT_B1 = {"p1": {"at": "b1"}}
E1, E2 = Pub("e1"), Pub("e2")
FOR_S1 = Pub("e1", ("s1",)), Pub("e2", ("s1",))  # as a broker forwards them


class Run:
    """A scripted execution of a test scenario. f1 matches e1, e2 and e4; f2 matches e3 and e4."""

    def __init__(
        self,
        links: list[list[str]] = CHAIN,
        subscribers: dict[str, Any] | None = None,
        moves: tuple[str, ...] = (),
        *,
        leaders: tuple[str, ...] = ("b1",),
        publishers: dict[str, Any] | None = None,
        free: dict[str, int] | None = None,
        assume: dict[str, Any] | None = None,
        start: str = "settled",
        protocol: str = "mft-pubsub",
        readings: str = "printed",
        reading: dict[str, str] | None = None,
        algorithms: Any = None,
    ) -> None:
        publishers = P1_AT_B1 if publishers is None else publishers
        events = {f"e{k}": {"f1": k != 3, "f2": k > 2} for k in range(1, 5)}
        data = {
            "format": "roamcheck-scenario/1",
            "name": "test",
            "network": {"leaders": list(leaders), "links": links},
            "filters": {"f1": {"f1": True}, "f2": {"f2": True}},
            "subscribers": S1_AT_B3 if subscribers is None else subscribers,
            "publishers": publishers,
            "events": {
                name: {"from": "p1", "attributes": attributes}
                for name, attributes in events.items()
            }
            if publishers
            else {},
            "start": {"subscriptions": start},
            "moves": [parse_move(text) for text in moves],
            "free": free or {},
            "assume": {"world": "ideal", **(assume or {})},
        }
        config = ideal_config(
            from_data(data, "test"), protocol=protocol, readings=readings, reading=reading
        )
        self.layout = config.layout(algorithms)
        self.model: Model = config.model(algorithms)
        self.state: State = self.model.initial_states[0]

    def __getitem__(self, name: str) -> Any:
        """Return a slot's current value: run["b1→b2"]."""
        return self.state[self.model.layout.index(name)]

    def step(self, text: str) -> Step:
        """Return the first step with this action and leading arguments, as in "deliver b1 b2"."""
        action, *arguments = text.split()
        matching = [
            s
            for s in self.model.steps
            if s.action == action and [v for _, v in s.arguments][: len(arguments)] == arguments
        ]
        assert matching, text
        return matching[0]

    def do(self, *texts: str) -> Run:
        """Fire these steps in turn."""
        for text in texts:
            after = fire(self.model, self.step(text), self.state)
            assert not isinstance(after, Disabled), f"{text}: {after}"
            self.state = after
        return self

    def refused(self, text: str) -> str:
        """Assert that the step is disabled, and return its unmet guard."""
        after = fire(self.model, self.step(text), self.state)
        assert isinstance(after, Disabled), text
        return after.guard

    def why(self, text: str) -> str | None:
        """Return the step's unmet guard, or None if it is enabled."""
        after = fire(self.model, self.step(text), self.state)
        return after.guard if isinstance(after, Disabled) else None

    def offered(self, *actions: str) -> list[str]:
        """Return the enabled steps, restricted to these actions if any are given."""
        return [
            f"{s.action} {' '.join(v for _, v in s.arguments)}"
            for s, _ in enabled(self.model, self.state)
            if not actions or s.action in actions
        ]

    def settle(self) -> Run:
        """Fire the first enabled protocol step until the state is quiescent."""
        for _ in range(300):
            after = next(
                (
                    after
                    for s, after in enabled(self.model, self.state)
                    if s.kind is StepKind.PROTOCOL
                ),
                None,
            )
            if after is None:
                return self
            self.state = after
        raise AssertionError("does not settle")

    @property
    def quiescent(self) -> bool:
        return self.model.quiescent(self.state)

    @property
    def spent(self) -> bool:
        return self.model.spent(tuple(self.state[slot] for slot in self.model.budget))

    def in_flight(self) -> dict[str, Any]:
        """Return the non-empty channels by name."""
        slots = zip(self.model.layout.slots, self.state, strict=True)
        return {spec.name: value for spec, value in slots if "→" in spec.name and value}


def parse_move(text: str) -> dict[str, Any]:
    """Parse a move such as "id: migrate b3 b2 after other, another when quiescent"."""
    name, _, rest = text.partition(": ")
    rest, _, when = rest.partition(" when ")
    rest, _, after = rest.partition(" after ")
    do, *values = rest.split()
    client = "publisher" if values[0].startswith("p") else "subscriber"
    keys = {
        "publish": ["event"],
        "subscribe": ["subscriber", "filter"],
        "unsubscribe": ["subscriber", "filter"],
        "detach": [client],
        "attach": [client, "to"],
        "migrate": ["broker", "to"],
        "merge": ["broker", "to"],
        "crash": ["broker", "state"],
    }
    arguments: dict[str, Any] = (
        {"link": values} if do == "link-down" else dict(zip(keys[do], values, strict=True))
    )
    return {
        "id": name,
        "do": do,
        "after": after.split(", ") if after else [],
        **arguments,
        **({"when": when} if when else {}),
    }


TWO = [["b1", "b2"], ["b3", "b4"], ["b4", "b5"], ["b5", "b6"]]  # b6 – b5 – b4 – b3, led by b3
FAR = {"s1": {"at": "b3", "filters": ["f1"]}, "s2": {"at": "b1", "filters": ["f2"]}}


def merging(*more: str, **options: Any) -> Run:
    return Run(TWO, FAR, ("m: merge b6 b2", *more), leaders=("b1", "b3"), **options)


def without_rests(value):
    """Return the value of a slot without the checker's record of rests."""
    blank = dict.fromkeys(REST_FIELDS, ())
    return replace(value, **blank) if isinstance(value, Subscriber) else value
