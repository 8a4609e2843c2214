"""Check that the parts of a parsed scenario file fit together, and warn of likely mistakes.

For example, every name must be declared. A free move is an action that the search chooses, up to a
budget in the table `[free]`.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Iterator, Mapping

from roamcheck.nodes.support.quoting import show
from roamcheck.nodes.warning_codes import Code, CodedWarning
from roamcheck.spec.filters import matches, satisfiable

from .data import Scenario, ScenarioMove
from .overlay_validation import check_leaders, check_overlay, overlay_warnings, require_broker
from .tables import FieldError, KeyPath, choices_hint, format_names

# Warn if a scenario's moves allow more orders and choices than this. The largest bundled peers-*
# scenario (22 million states) stays just below.
INTERLEAVINGS_WARNING_THRESHOLD = 1e6
MAX_LINKS = 2_000  # every possible link makes every state larger


def validate_scenario(
    scenario: Scenario,
    known_protocols: Collection[str] | None,
    known_readings: Mapping[str, Collection[str]] | None,
) -> None:
    """Raise FieldError for the first inconsistency in the scenario."""
    _check_registry(scenario, known_protocols, known_readings)
    _check_node_names(scenario)
    _check_size(scenario)
    components = _components(scenario)
    check_leaders(scenario, components)
    check_overlay(scenario, components)
    _check_references(scenario)
    _check_order(scenario)


def _check_registry(
    scenario: Scenario,
    protocols: Collection[str] | None,
    readings: Mapping[str, Collection[str]] | None,
) -> None:
    """Reject an unknown protocol or reading (interpretation of the papers); None skips a check."""
    if protocols is not None and scenario.protocol not in protocols:
        raise FieldError(
            ("protocol",),
            show(scenario.protocol),
            "no such protocol",
            choices_hint("protocols", protocols, scenario.protocol),
        )
    if readings is None:
        return
    for name, value in scenario.readings:
        if name not in readings:
            raise FieldError(
                ("readings", name),
                show(value),
                "no such reading",
                choices_hint("readings", readings, name),
            )
        if value not in readings[name]:
            raise FieldError(
                ("readings", name),
                show(value),
                "no such value of this reading",
                choices_hint("values", readings[name], value),
            )


def _check_size(scenario: Scenario) -> None:
    """Limit the number of links, including those that free moves can create.

    Free moves are the unscripted steps that `[free]` allows. A migration or merge can link any two
    brokers, and a client move or join can attach a subscriber to any broker.
    """
    brokers = len(scenario.brokers)
    any_pair_can_link = scenario.free.broker_moves or scenario.free.merges
    links = brokers * (brokers - 1) // 2 if any_pair_can_link else len(scenario.links)
    links += len(scenario.mobile_subscribers()) * brokers
    if links > MAX_LINKS:
        raise FieldError(
            ("network", "brokers"),
            f"{brokers:,} brokers",
            f"{links:,} links are possible",
            f"at most {MAX_LINKS:,} can be explored: use fewer brokers",
        )


def _check_node_names(scenario: Scenario) -> None:
    """Require at least one broker, and distinct names for brokers, subscribers and publishers."""
    if not scenario.brokers:
        raise FieldError(
            ("network",),
            None,
            "there is no broker",
            'name them in brokers, leaders or links, such as leaders = ["b1"]',
        )
    kinds = dict.fromkeys(scenario.brokers, "broker")
    for section, clients in (
        ("subscribers", scenario.subscribers),
        ("publishers", scenario.publishers),
    ):
        for client in clients:
            if client.name in kinds:
                hint = "brokers, subscribers and publishers need different names"
                if kinds[client.name] == "subscriber":
                    hint = (
                        f"remove this table: events can have from = {show(client.name)} without it"
                    )
                raise FieldError(
                    (section, client.name),
                    None,
                    f"the name is taken by a {kinds[client.name]}",
                    hint,
                )
            # The singular of the section's name.
            kinds[client.name] = section[:-1]


# ---- the overlay ---------------------------------------------------------------------------------


def _components(scenario: Scenario) -> dict[str, list[str]]:
    """Return each broker's connected component. Raises FieldError unless the links form a
    forest.
    """
    path = ("network", "links")
    neighbours: dict[str, list[str]] = {broker: [] for broker in scenario.brokers}
    # the members of a component share one list
    component = {broker: [broker] for broker in scenario.brokers}
    joined = set()
    for u, v in scenario.links:
        actual = show([u, v])
        for end in (u, v):
            require_broker(scenario, end, path, actual)
        if u == v:
            raise FieldError(
                path, actual, "a link from a broker to itself", "a link joins two different brokers"
            )
        if frozenset((u, v)) in joined:
            raise FieldError(
                path,
                actual,
                "this link is listed twice",
                "keep one of the two: a link goes both ways",
            )
        if component[u] is component[v]:
            cycle = _find_path(neighbours, u, v)
            raise FieldError(
                path,
                actual,
                f"the links make a cycle {format_names([*cycle, u])}",
                "the overlay is a forest: remove one of these links",
            )
        joined.add(frozenset((u, v)))
        neighbours[u].append(v)
        neighbours[v].append(u)
        # Merge the smaller component into the larger, so that few entries change.
        small, large = sorted((component[u], component[v]), key=len)
        large += small
        component |= dict.fromkeys(small, large)
    return component


def _find_path(neighbours: Mapping[str, list[str]], start: str, goal: str) -> list[str]:
    """Return the path between two connected brokers, by depth-first search."""
    came_from = {start: start}
    stack = [start]
    while goal not in came_from:
        node = stack.pop()
        for neighbour in neighbours[node]:
            if neighbour not in came_from:
                came_from[neighbour] = node
                stack.append(neighbour)
    path = [goal]
    while path[-1] != start:
        path.append(came_from[path[-1]])
    return path[::-1]


# ---- clients, events and moves -------------------------------------------------------------------


def _check_references(scenario: Scenario) -> None:
    """Require that every referenced name is declared, and that no move links a broker to itself."""
    declared = {
        "broker": dict.fromkeys(scenario.brokers),
        "subscriber": dict.fromkeys(c.name for c in scenario.subscribers),
        "publisher": dict.fromkeys(c.name for c in scenario.publishers),
        "event": dict.fromkeys(e.name for e in scenario.events),
        "filter": dict.fromkeys(name for name, _ in scenario.filters),
    }

    def require_declared(path: KeyPath, name: str | None, kind: str) -> None:
        if name is not None and name not in declared[kind]:
            raise FieldError(
                path, show(name), f"no such {kind}", choices_hint(f"{kind}s", declared[kind], name)
            )

    for subscriber in scenario.subscribers:
        require_declared(("subscribers", subscriber.name, "at"), subscriber.at, "broker")
        for name in subscriber.filters:
            require_declared(("subscribers", subscriber.name, "filters"), name, "filter")
    for publisher in scenario.publishers:
        require_declared(("publishers", publisher.name, "at"), publisher.at, "broker")
    for event in scenario.events:
        # A subscriber may publish too.
        if event.publisher not in declared["subscriber"]:
            require_declared(("events", event.name, "from"), event.publisher, "publisher")
    for number, move in enumerate(scenario.moves):
        # Check the names in each move's fields, which are named after the kinds in `declared`.
        for kind in declared:
            require_declared(("moves", number, kind), getattr(move, kind), kind)
        require_declared(("moves", number, "to"), move.to, "broker")
        for end in move.link or ():
            require_declared(("moves", number, "link"), end, "broker")
        if move.link and move.link[0] == move.link[1]:
            raise FieldError(
                ("moves", number, "link"),
                show(move.link),
                "a link from a broker to itself",
                "a link joins two different brokers",
            )
        if move.broker is not None and move.broker == move.to:
            raise FieldError(
                ("moves", number, "to"),
                show(move.to),
                f"{move.broker} cannot {move.do} to itself",
                "name another broker",
            )


def _check_order(scenario: Scenario) -> None:
    """Require unique move ids, one move per event, and valid, acyclic `after` dependencies."""
    # `ids` has each move's index by its id, and `published` each event's move.
    ids: dict[str, int] = {}
    published: dict[str, str] = {}
    for number, move in enumerate(scenario.moves):
        if ids.setdefault(move.id, number) != number:
            raise FieldError(
                ("moves", number, "id"),
                show(move.id),
                f"move number {ids[move.id] + 1} has the same id",
                "use a unique id",
            )
    for number, move in enumerate(scenario.moves):
        for other in move.after:
            if other not in ids:
                raise FieldError(
                    ("moves", number, "after"),
                    show(other),
                    "no such move",
                    choices_hint("moves", ids, other),
                )
        if move.event is not None and published.setdefault(move.event, move.id) != move.id:
            hint = "an event is published at most once: declare another with the same attributes"
            raise FieldError(
                ("moves", number, "event"),
                show(move.event),
                f"move {published[move.event]} publishes it already",
                hint,
            )
    _, blocked = _topological_order(scenario.moves)
    if blocked:  # each blocked move waits for another one, so following them finds a cycle
        current = min(blocked)
        visited = dict[str, int]()
        while current not in visited:
            visited[current] = len(visited)
            current = next(other for other in blocked[current].after if other in blocked)
        # `visited` has each move's position in the walk. Drop the moves that precede the cycle.
        cycle = [*list(visited)[visited[current] :], current]
        raise FieldError(
            ("moves", ids[current], "after"),
            show(blocked[current].after),
            f"{current} depends on itself: {format_names(cycle)}",
            "break the cycle",
        )


def _topological_order(
    moves: tuple[ScenarioMove, ...],
) -> tuple[list[ScenarioMove], dict[str, ScenarioMove]]:
    """Sort moves by `after` (Kahn's algorithm); also return those blocked by a cycle, by id."""
    followers: dict[str, list[ScenarioMove]] = {}
    for move in moves:
        for other in move.after:
            followers.setdefault(other, []).append(move)
    # For each move, how many of the moves that it waits for are not yet in `ordered`.
    missing = {move.id: len(move.after) for move in moves}
    ordered = [move for move in moves if not move.after]
    for move in ordered:  # extended during iteration
        for follower in followers.get(move.id, ()):
            missing[follower.id] -= 1
            if not missing[follower.id]:
                ordered.append(follower)
    return ordered, {move.id: move for move in moves if missing[move.id]}


# ---- warnings ------------------------------------------------------------------------------------


def warnings(scenario: Scenario) -> tuple[CodedWarning, ...]:
    """Return one line for each valid but probably unintended setting."""
    return (
        *_filter_and_event_warnings(scenario),
        *_move_warnings(scenario),
        *_budget_warnings(scenario),
        *overlay_warnings(scenario),
        *_size_warnings(scenario),
        *_radio_warnings(scenario),
    )


def _filter_and_event_warnings(scenario: Scenario) -> Iterator[CodedWarning]:
    """Yield a warning for the filters and events that can play no part in a run."""
    # The checks below match every filter against every event, which would take too long.
    if len(scenario.filters) * len(scenario.events) > 1_000_000:
        yield CodedWarning(
            Code.LARGE_MODEL,
            f"{len(scenario.filters)} filters and {len(scenario.events)} events: too many to"
            " compare them all",
        )
        return
    impossible = [name for name, f in scenario.filters if not satisfiable(f)]
    unmatched = [
        name
        for name, f in scenario.filters
        if name not in impossible and not any(matches(f, e.attributes) for e in scenario.events)
    ]
    used = {name for subscriber in scenario.subscribers for name in subscriber.filters} | {
        move.filter for move in scenario.moves
    }
    unused = [name for name, _ in scenario.filters if name not in used]
    if scenario.free.subscribe:  # a subscriber may add any filter
        unused = []
    unmatched_events = [
        e.name
        for e in scenario.events
        if not any(matches(f, e.attributes) for _, f in scenario.filters)
    ]
    published = {move.event for move in scenario.moves}
    # With a budget of unscripted publications, any event may be published.
    unpublished = (
        [e.name for e in scenario.events if e.name not in published]
        if not scenario.free.publish
        else []
    )
    # A mismatch of events and filters is only a note, since it tests that nothing unwanted is
    # delivered. If it leaves no event owed to anyone, `delivered` is vacuous, which is a doubt.
    doubt, note = Code.UNUSED_ENTRY, Code.UNMATCHED_EVENT
    for code, names, kind, problem in (
        (doubt, impossible, "filter", "is unsatisfiable: its constraints contradict each other"),
        (note, unmatched if scenario.events else [], "filter", "is matched by none of the events"),
        (note, unused, "filter", "is used by no subscriber and no move"),
        (note, unmatched_events, "event", "matches no filter"),
        (
            doubt,
            unpublished,
            "event",
            "is never published: no move publishes it, and publish in [free] is 0",
        ),
    ):
        if names:
            yield CodedWarning(
                code,
                f"{kind} {format_names(names)} {problem}"
                if len(names) == 1
                else f"{kind}s {format_names(names)}: each {problem}",
                subject=names[0] if len(names) == 1 else None,
            )


def _move_warnings(scenario: Scenario) -> Iterator[CodedWarning]:
    """Yield a warning for each move on a link that can never exist.

    A link exists from the start, or is created by a move of `broker` to `to`. With a heartbeat
    overlay, or a budget of unscripted migrations or merges, any link may appear.
    """
    links = {frozenset(link) for link in scenario.links} | {
        frozenset((m.broker, m.to))
        for m in scenario.moves
        if m.broker is not None and m.to is not None
    }
    any_link = scenario.overlay is not None or scenario.free.broker_moves or scenario.free.merges
    for move in scenario.moves if not any_link else ():
        if move.link and frozenset(move.link) not in links:
            yield CodedWarning(
                Code.UNUSED_ENTRY,
                f"move {move.id}: the link {move.link[0]}-{move.link[1]} can never exist, so this"
                " move never happens",
                subject=move.id,
            )


def _budget_warnings(scenario: Scenario) -> Iterator[CodedWarning]:
    """Yield a warning for each free move of subscribers that can never happen."""
    usable = scenario.usable_budgets()
    needs = {
        "subscribe": "that lacks a filter, which no listed move adds",
        "unsubscribe": "with a filter that no listed move drops",
        "join": "without `at`, which no listed move attaches",
    }
    for name, need in needs.items():
        budget = getattr(scenario.free, name)
        if budget and not getattr(usable, name):
            yield CodedWarning(
                Code.UNUSED_ENTRY,
                f"{name} = {budget} in [free] has no effect: it needs a subscriber {need}",
                subject=name,
            )


def _size_warnings(scenario: Scenario) -> Iterator[CodedWarning]:
    """Yield a warning if the moves and budgets allow very many interleavings."""
    exponent = log10_interleavings(scenario)
    if exponent > math.log10(INTERLEAVINGS_WARNING_THRESHOLD):
        # Two significant digits, or only the power of ten for a huge number.
        figure = (
            f"{round(10**exponent, 1 - int(exponent)):,.0f}"
            if exponent < 15
            else f"10^{exponent:.0f}"
        )
        yield CodedWarning(
            Code.LARGE_MODEL,
            f"about {figure} interleavings of moves and free choices, not counting message orders:"
            " exploring them all may take too long",
        )


def log10_interleavings(scenario: Scenario) -> float:
    """Estimate log10 of the number of orders and choices that the moves and budgets allow.

    The orders of listed moves are counted by the hook length formula, which is exact if no move
    directly waits for two others. That count is multiplied by the ways to place and choose the free
    moves.
    """
    ordered, _ = _topological_order(scenario.moves)
    bit = {move.id: 1 << number for number, move in enumerate(ordered)}
    for move in reversed(ordered):  # bit[m] becomes the set of m and all moves that wait for m
        for other in move.after:
            bit[other] |= bit[move.id]
    brokers = len(scenario.brokers)
    # The number of other brokers to which one can migrate or merge.
    overlay = max(len(scenario.brokers) - 1, 1)
    usable = scenario.usable_budgets()
    subscriptions = len(scenario.subscribers) * len(scenario.filters)
    # For each kind of unscripted step: (how many may occur, choices for each). A client move is two
    # steps, a detach and an attach, so each gets the square root of its choices.
    free = (
        (scenario.free.publish, len(scenario.events)),
        (2 * scenario.free.client_moves, math.sqrt(len(scenario.subscribers) * brokers)),
        (scenario.free.broker_moves, brokers * overlay),
        (scenario.free.link_failures, len(scenario.links)),
        (scenario.free.link_changes, len(scenario.overlay.radio) if scenario.overlay else 0),
        (scenario.free.merges, brokers * overlay),
        (scenario.free.crashes, brokers),
        (scenario.free.volatile_crashes, brokers),
        (scenario.free.losses, 1),
        (scenario.free.repeats, 1),
        (usable.subscribe, subscriptions),
        (usable.unsubscribe, subscriptions),
        (usable.join, len(scenario.late_subscribers()) * brokers),
    )
    steps = len(ordered) + sum(budget for budget, _ in free)
    # The hook length formula: divide steps! by one factor per move. The factor counts the move and
    # all moves that wait for it. lgamma(n + 1) is ln(n!).
    logarithm = math.lgamma(steps + 1) - sum(
        math.log(descendants.bit_count()) for descendants in bit.values()
    )
    # Steps of one kind are interchangeable: multiply by options**budget / budget!.
    logarithm += sum(
        budget * math.log(max(options, 1)) - math.lgamma(budget + 1) for budget, options in free
    )
    return logarithm / math.log(10)


def _radio_warnings(scenario: Scenario) -> Iterator[CodedWarning]:
    """Yield a warning for each setting of loss or retransmission that can have no effect."""
    if scenario.assume.radio == "reliable" and scenario.free.losses:
        yield CodedWarning(
            Code.UNUSED_ENTRY,
            f'losses = {scenario.free.losses} in [free] but radio = "reliable" in [assume]:'
            ' nothing is lost; set radio to "detected" or "silent"',
            subject="losses",
        )
    if scenario.assume.radio != "reliable" and not scenario.free.losses:
        yield CodedWarning(
            Code.UNUSED_ENTRY,
            f"radio = {show(scenario.assume.radio)} in [assume] but losses = 0 in [free]: nothing"
            " is lost",
            subject="radio",
        )
    if scenario.free.repeats and dict(scenario.readings).get("acknowledged-links") != "on":
        yield CodedWarning(
            Code.UNUSED_ENTRY,
            f'repeats = {scenario.free.repeats} in [free] but acknowledged-links is not "on" in'
            " [readings]: nothing is retransmitted",
            subject="repeats",
        )
