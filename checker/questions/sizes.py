"""Options such as --brokers, which describe networks to generate for a bundled protocol."""

from __future__ import annotations

from collections.abc import Sequence

from roamcheck.nodes.support.records import record

from .question import SWITCH, Question, Sizes, command_option, option

MAX_CANDIDATES = 50_000  # more require --yes
CLIENT_SIZES = ("subscribers", "publishers", "filters", "events")
SIZES = ("brokers", "components", *CLIENT_SIZES, "moves")
ONE = range(1, 2)
BROKERS = "Number of brokers."
SUBSCRIBERS = "Number of subscribers."
KINDS = (
    "Kinds of moves: client-move, link-down, migrate, merge, crash-durable, crash-volatile,"
    " publisher-move, link-up, subscribe, unsubscribe, join."
)


@record(frozen=True, kw_only=True)
class ScopeSizes(Question):
    section = "Bundled protocols only: networks of some sizes, instead of a MODEL"

    brokers: Sizes | None = option(None, "N|A-B", BROKERS)
    subscribers: Sizes | None = option(1, "N|A-B", SUBSCRIBERS)
    filters: Sizes | None = option(1, "N|A-B", "Number of filters; a subscriber may take any.")
    events: Sizes | None = option(1, "N|A-B", "Number of events in play at a time.")
    kinds: Sequence[str] | None = option(
        None, "KIND,…", KINDS, shown="those that the protocol promises to survive"
    )
    concurrent_moves: int | None = option(
        None,
        "K",
        "Check every network of the given sizes. Allow any number of moves, but only this many"
        " between two idle states.",
    )
    pending: int | None = option(
        None,
        "K",
        "Check every network of brokers, allowing a move while fewer than this many messages or"
        " disconnects await handling.",
    )


@record(frozen=True, kw_only=True)
class GeneratedSizes(Question):
    section = "Bundled protocols only: generated scenarios"

    enumerate: bool = command_option(
        False, SWITCH, "Generate all scenarios within the bounds, up to renaming (needs Z3)."
    )
    brokers: range = command_option(range(3, 4), "N|A-B", BROKERS)
    components: range = command_option(ONE, "N|A-B", "Number of trees in the initial overlay.")
    subscribers: range = command_option(ONE, "N|A-B", SUBSCRIBERS)
    publishers: range = command_option(ONE, "N|A-B", "Number of publishers.")
    filters: range = command_option(ONE, "N|A-B", "Number of filters.")
    overlapping_filters: bool = command_option(
        False, SWITCH, "Let a subscriber start with several filters, and an event match several."
    )
    events: range = command_option(ONE, "N|A-B", "Number of events, each published once.")
    moves: range = command_option(
        ONE, "N|A-B", "Number of moves besides publications; a client hand-over counts as one."
    )
    overlay: str = command_option(
        "abstract",
        ("abstract", "heartbeat"),
        "Whether migrations and merges are moves, or brokers build the tree from heartbeats.",
    )
    kinds: str | None = command_option(
        None, "KIND,…", KINDS, shown="the first six, or link-down and link-up with heartbeats"
    )
    leaders: str = command_option(
        "each", ("each", "one"), "Try each broker as the leader, or one if that is irrelevant."
    )
    unordered: bool = command_option(
        False, SWITCH, "Make all moves concurrent, instead of enumerating every partial order."
    )
    where: tuple[str, ...] = command_option(
        (), "CONSTRAINT", 'A constraint, such as "two migrations concurrent".'
    )
    at_most: int | None = command_option(None, "N", "Stop after N scenarios.")
    yes: bool = command_option(False, SWITCH, f"Allow more than {MAX_CANDIDATES:,} candidates.")
