"""Generate scenario.h, which instantiates mft.pml for a scenario.

    python benchmarks/spin/generate.py SCENARIO [--capacity N] > scenario.h

mft.pml supports `mft-pubsub` under the printed readings, stationary clients with instant links, one
filter per subscriber, publications at any time, and brokers that lose their parent link and then
migrate. Any other scenario is rejected. Whatever the scenario says, mft.pml has return-to=table.
"""

from __future__ import annotations

import argparse
import sys
from collections import Counter
from collections.abc import Iterator

from roamcheck.checker.papers.config import make_config
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.checker.support.storage.files import FileError
from roamcheck.model.papers.overlay import Overlay, initial_overlay
from roamcheck.model.papers.scenario import Assumptions, Free, Scenario, ScenarioError
from roamcheck.spec.filters import matches
from roamcheck.spec.messages import BrokerId
from roamcheck.spec.readings import PRINTED

BROKERS, SUBSCRIBERS, EVENTS, BOUND = 7, 31, 7, 16  # the capacity of mft.pml's state
LOCAL, NO_CHANNEL = 7, 255
ASSUMED = Assumptions(
    in_flight="returned", client_links="instant", world="ideal"
).with_world_defaults()
# The default channel capacity, and the measured needs of (small, large) channels.
CAPACITY = 5
MEASURED_CAPACITIES = {"peers-b": (2, 5), "peers-c": (2, 5), "peers-d": (2, 5), "peers-e": (3, 5)}
LARGE_CHANNELS = (("b2", "b1"), ("b1", "b3"), ("b2", "b5"), ("b2", "b3"), ("b5", "b6"))

Mover = tuple[BrokerId, BrokerId, BrokerId]  # the broker, its old parent and its new one
Channels = list[tuple[BrokerId, BrokerId]]


class InexpressibleError(ValueError):
    """The scenario uses a feature that mft.pml lacks."""


def movers(scenario: Scenario) -> list[Mover]:
    """The brokers that move, each by a link-down and a migrate that comes after it.

    Raises InexpressibleError.
    """
    overlay, result = initial_overlay(scenario), []
    downs = [move for move in scenario.moves if move.do == "link-down" and move.link]
    for move in scenario.moves:
        if move.do == "migrate":
            b = BrokerId(move.broker or "")
            parent = overlay.parent(b)
            own_failures = [
                down for down in downs if parent and set(down.link or ()) == {b, parent}
            ]
            if (
                parent is None
                or len(own_failures) != 1
                or own_failures[0].after
                or move.after != (own_failures[0].id,)
            ):
                raise InexpressibleError(
                    f"move {move.id}: a broker migrates after one link-down of the link to its"
                    " parent, and after nothing else"
                )
            result.append((b, parent, BrokerId(move.to or "")))
    if len(downs) != len(result) or len({b for b, _, _ in result}) != len(result):
        raise InexpressibleError("a broker moves once, and no other link goes down")
    return result


def require_independent_moves(start: Overlay, moving: list[Mover]) -> None:
    """Raise InexpressibleError unless the moves are enabled and commute in every order."""
    seen = {(0,) * len(moving): start}
    todo = list(seen)
    for progress in todo:
        for n, (b, old, new) in enumerate(moving):
            overlay = seen[progress]
            if progress[n] == 2:
                continue
            if progress[n] == 0 and not overlay.is_up(b, old):
                raise InexpressibleError(f"the link {b}–{old} may be down before {b} loses it")
            if progress[n] == 1 and (overlay.follows(b) is not None or new in overlay.branch(b)):
                raise InexpressibleError(
                    f"{b} may find {new} in its own branch, or have joined another before"
                )
            overlay = (
                overlay.without_link(b, old)
                if progress[n] == 0
                else overlay.after_migration(b, new)
            )
            after = (*progress[:n], progress[n] + 1, *progress[n + 1 :])
            if seen.setdefault(after, overlay) != overlay:
                raise InexpressibleError("the overlay depends on the order of the moves")
            if after not in todo:
                todo.append(after)


def unmet_requirements(scenario: Scenario) -> Iterator[str]:
    """Yield the requirements of mft.pml that the scenario breaks, apart from broker moves."""
    config = make_config(scenario, world="ideal")
    changed = [
        name
        for name, value in config.readings.as_dict().items()
        if value != PRINTED.as_dict()[name] and name != "return-to"
    ]
    if config.protocol != "mft-pubsub":
        yield f"the protocol is mft-pubsub, not {config.protocol}"
    if changed:
        yield f"the readings are the printed ones, and {changed[0]} is not"
    if config.assume != ASSUMED:
        yield (
            "client links are instant, what is in flight is returned at once, and the radio is"
            " reliable"
        )
    if not scenario.settled:
        yield "all subscriptions are settled at the start"
    if scenario.publishing_subscribers():
        yield "subscribers that publish are not supported"
    if scenario.free != Free():
        yield "free moves are not supported"
    if len(scenario.leaders) != 1 or len(scenario.links) != len(scenario.brokers) - 1:
        yield "the network is one tree"
    for noun, count, limit in (
        ("brokers", scenario.brokers, BROKERS),
        ("subscribers", scenario.subscribers, SUBSCRIBERS),
    ):
        if not 1 <= len(count) <= limit:
            yield f"there are 1 to {limit} {noun}, not {len(count)}"
    yield from (
        f"subscriber {s.name}: is attached, with one filter"
        for s in scenario.subscribers
        if s.at is None or len(set(s.filters)) != 1
    )
    for move in scenario.moves:
        if move.do not in ("publish", "link-down", "migrate"):
            yield f"move {move.id}: there is publish, link-down and migrate, but no {move.do}"
        elif move.when != "any" or (move.do == "publish" and move.after):
            yield f"move {move.id}: may depend only on its own link, and not on quiescence"
    publishers = {event.name: event.publisher for event in scenario.events}
    published = Counter(
        publishers[move.event] for move in scenario.moves if move.do == "publish" and move.event
    )
    if not 1 <= published.total() <= EVENTS:
        yield f"there are 1 to {EVENTS} events that are published, not {published.total()}"
    yield from (
        f"publisher {p.name}: is attached"
        for p in scenario.publishers
        if p.at is None and p.name in published
    )
    yield from (
        f"publisher {name}: publishes {times} times; one event for each publisher"
        for name, times in published.items()
        if times > 1
    )


def channels(
    scenario: Scenario, moving: list[Mover], capacity: int | None
) -> tuple[Channels, Channels, int, int]:
    """Return the small channels, the large channels, and their two capacities."""
    pairs = [(BrokerId(u), BrokerId(v)) for u, v in scenario.links] + [
        (b, new) for b, _, new in moving
    ]
    directed = list(dict.fromkeys(channel for u, v in pairs for channel in ((u, v), (v, u))))
    if capacity is not None or scenario.name not in MEASURED_CAPACITIES:
        return directed, [], capacity or CAPACITY, 0
    return (
        [channel for channel in directed if channel not in LARGE_CHANNELS],
        [channel for channel in directed if channel in LARGE_CHANNELS],
        *MEASURED_CAPACITIES[scenario.name],
    )


def header(scenario: Scenario, capacity: int | None = None) -> str:
    """Return the text of scenario.h. Raises InexpressibleError."""
    for obstacle in unmet_requirements(scenario):
        raise InexpressibleError(obstacle)
    overlay, moving = initial_overlay(scenario), movers(scenario)
    require_independent_moves(overlay, moving)
    small, large, small_capacity, large_capacity = channels(scenario, moving, capacity)
    number = {BrokerId(b): n for n, b in enumerate(scenario.brokers)}
    filters, homes = dict(scenario.filters), [BrokerId(s.at or "") for s in scenario.subscribers]
    at = {p.name: number[BrokerId(p.at)] for p in scenario.publishers if p.at}
    published = {move.event for move in scenario.moves if move.do == "publish"}
    events = [event for event in scenario.events if event.name in published]
    wanted = [
        [matches(filters[s.filters[0]], event.attributes) for s in scenario.subscribers]
        for event in events
    ]
    subscribers, fields = len(homes), max(len(homes), 2)  # a REP and a BSUB have two fields
    number_of = {channel: n for n, channel in enumerate([*small, *large])}
    max_matches = max(map(sum, zip(*wanted, strict=True)))
    kind, full = (
        ("byte", 1 << 5)
        if max_matches <= 2
        else ("short", 1 << 12)
        if max_matches <= 5
        else ("int", 1 << 28)
    )
    steps = [f"FROM_SMALL({n})" for n in range(len(small))] + [
        f"FROM_LARGE({n})" for n in range(len(large))
    ]
    steps += [f"PUBLISH({n},{at[event.publisher]})" for n, event in enumerate(events)]
    steps += [
        f"MOVE({n},{','.join(str(number[x]) for x in mover)})" for n, mover in enumerate(moving)
    ]
    defined: dict[str, object] = {
        "NB": len(number),
        "NS": subscribers,
        "NE": len(events),
        "NMOVERS": max(len(moving), 1),
        "NF": fields,
        "NSMALL": len(small),
        "NLARGE": len(large),
        "SMALL": small_capacity,
        "LARGE": large_capacity,
        "QTYPE": kind,
        "QFULL": full,
        "FIELD_TYPES": comma_separated(["byte"] * fields),
        "FIELDS": comma_separated(f"m[{i}]" for i in range(fields)),
        "CI_ARGS": comma_separated(f"ci[{i}]" for i in range(fields)),
        "ONE(x)": comma_separated(["x", *["0"] * (fields - 1)]),
        "TWO(x,y)": comma_separated(["x", "y", *["0"] * (fields - 2)]),
        "R_START": comma_separated(
            LOCAL if b == home else number[overlay.towards(b, home)]
            for b in number
            for home in homes
        ),
        "T_START": comma_separated(
            BOUND + overlay.distance(b, home) + 1 for b in number for home in homes
        ),
        "NB_START": comma_separated(
            sum(1 << number[y] for y in overlay.neighbours(b)) for b in number
        ),
        "SRC_TABLE": comma_separated(number[u] for u, _ in number_of),
        "DST_TABLE": comma_separated(number[v] for _, v in number_of),
        "CH_TABLE": comma_separated(
            number_of.get((u, v), NO_CHANNEL) for u, v in every_pair(scenario)
        ),
        "WANTED_TABLE": comma_separated(
            sum(1 << i for i, yes in enumerate(row) if yes) for row in wanted
        ),
        "STEPS": " ".join(steps),
    }
    return f"/* {scenario.name} */\n" + "".join(
        f"#define {name} {value}\n" for name, value in defined.items()
    )


def every_pair(scenario: Scenario) -> Iterator[tuple[BrokerId, BrokerId]]:
    """(from, to) in the order of CH, eight to a row."""
    names = [*map(BrokerId, scenario.brokers), *[BrokerId("")] * (8 - len(scenario.brokers))]
    yield from ((u, v) for u in names for v in names)


def comma_separated(values: Iterator[object] | list[str]) -> str:
    return ",".join(map(str, values))


def main() -> int:
    parser = argparse.ArgumentParser(description="Writes scenario.h for mft.pml.")
    parser.add_argument("scenario", help="a file, or the name of a bundled scenario")
    parser.add_argument(
        "--capacity",
        type=int,
        help=(
            f"of every channel (default: {CAPACITY}, or as measured); too little is an error of"
            " the run"
        ),
    )
    args = parser.parse_args()
    try:
        print(header(load_scenario(args.scenario), args.capacity), end="")
    except (FileError, ScenarioError) as error:
        print(f"error: {error}", file=sys.stderr)
        return 2
    except InexpressibleError as error:
        print(
            f"error: {args.scenario}: the Promela model cannot express it: {error}",
            file=sys.stderr,
        )
        return 2
    return 0


if __name__ == "__main__":
    sys.exit(main())
