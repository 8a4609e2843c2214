"""Validate how a scenario file arranges its brokers into trees, called the overlay.

Each tree needs one leader. If heartbeats maintain the trees, the links must also fit the radio
ranges.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from roamcheck.nodes.support.quoting import show
from roamcheck.nodes.warning_codes import Code, CodedWarning
from roamcheck.spec.heartbeats import priority

from .data import Scenario
from .tables import FieldError, choices_hint, format_names


def require_broker(scenario: Scenario, name: str, path: tuple[str, ...], actual: str) -> None:
    """Raise FieldError unless `name` is a broker. The error shows the value `actual` at `path`."""
    if name not in scenario.brokers:
        problem = f"{format_names([name])} is not a broker"
        raise FieldError(path, actual, problem, choices_hint("brokers", scenario.brokers, name))


def check_leaders(scenario: Scenario, component: Mapping[str, list[str]]) -> None:
    """Raise FieldError unless each connected component has exactly one leader.

    `component` maps each broker to all the brokers that links connect it with, including itself.
    """
    path = ("network", "leaders")
    actual = show(scenario.leaders)
    # For each broker, the leader found so far for its component.
    leader_of: dict[str, str] = {}
    for leader in scenario.leaders:
        require_broker(scenario, leader, path, actual)
        if leader in leader_of:
            problem = (
                f"{leader_of[leader]} and {leader} lead the same component"
                f" ({format_names(sorted(component[leader]))})"
            )
            raise FieldError(path, actual, problem, "keep one: a component has exactly one leader")
        leader_of |= dict.fromkeys(component[leader], leader)
    for broker in scenario.brokers:
        if broker not in leader_of:
            members = sorted(component[broker])
            raise FieldError(
                path,
                actual,
                f"no leader in the component of {format_names(members)}",
                f"add one of {format_names(members)}",
            )


def check_overlay(scenario: Scenario, component: Mapping[str, list[str]]) -> None:
    """Raise FieldError if moves, budgets, links or leaders do not fit the kind of overlay.

    With heartbeats, brokers migrate and merge by themselves, and links must connect all brokers
    that radio connects. Without heartbeats (`scenario.overlay` is None), only moves change the
    links. `component` maps each broker to the brokers of its tree.
    """
    has_heartbeats = scenario.overlay is not None
    for number, move in enumerate(scenario.moves):
        if move.do in (("migrate", "merge") if has_heartbeats else ("link-up",)):
            hint = (
                "a heartbeat overlay migrates and merges by itself; use link-up and link-down"
                if has_heartbeats
                else 'set [overlay] kind = "heartbeat", or use migrate or merge'
            )
            raise FieldError(
                ("moves", number, "do"),
                show(move.do),
                "not supported by this kind of overlay",
                hint,
            )
    # The budgets of unscripted steps that only the other kind of overlay supports.
    budgets = ("broker_moves", "merges", "link_failures") if has_heartbeats else ("link_changes",)
    for name in budgets:
        if count := getattr(scenario.free, name):
            hint = "link-changes" if has_heartbeats else "link-failures"
            raise FieldError(
                ("free", name.replace("_", "-")),
                str(count),
                "not supported by this kind of overlay",
                f"use {hint} instead",
            )
    if scenario.overlay is None:
        return
    path = ("overlay", "radio")
    # For each broker, those that it reaches over one or more radio hops, and itself.
    reachable = {broker: {broker} for broker in scenario.brokers}
    for u, v in scenario.overlay.radio:
        for end in (u, v):
            if end not in reachable:
                raise FieldError(
                    path,
                    show([u, v]),
                    f"{end} is not a broker",
                    choices_hint("brokers", scenario.brokers, end),
                )
        merged = reachable[u] | reachable[v]
        reachable |= dict.fromkeys(merged, merged)
    in_range = {frozenset(pair) for pair in scenario.overlay.radio}
    for u, v in scenario.links:
        if frozenset((u, v)) not in in_range:
            hint = f"add {show([u, v])}: linked brokers must be in radio range"
            raise FieldError(
                path,
                show(scenario.overlay.radio),
                f"{u} and {v} have a link but are not listed",
                hint,
            )
    for broker in scenario.brokers:
        if unlinked := sorted(reachable[broker] - {*component[broker]}):
            hint = (
                "add a link, so that the links form a spanning tree of"
                f" {format_names(sorted(reachable[broker]))}"
            )
            problem = f"{broker} reaches {unlinked[0]} by radio but not by links"
            raise FieldError(("network", "links"), show(scenario.links), problem, hint)
        # The initial leader must be the one that the heartbeat protocol would elect.
        leader = min(reachable[broker], key=priority)
        if leader not in scenario.leaders:
            reason = (
                f"{format_names(sorted(reachable[broker]))} would elect {leader}, whose name sorts"
                " first"
            )
            raise FieldError(
                ("network", "leaders"), show(scenario.leaders), reason, f"make {leader} the leader"
            )


def overlay_warnings(scenario: Scenario) -> Iterator[CodedWarning]:
    """Yield a warning for each link move that a heartbeat overlay can never enable.

    With heartbeats, "link-up" and "link-down" bring two brokers into and out of radio range. There
    is no warning if the scenario allows unscripted `link_changes`, which could enable any such
    move.
    """
    if scenario.overlay is None or scenario.free.link_changes:
        return
    in_range = {frozenset(pair) for pair in scenario.overlay.radio}
    changes = {(move.do, frozenset(move.link)) for move in scenario.moves if move.link}
    crashes = (
        scenario.free.crashes
        + scenario.free.volatile_crashes
        + sum(move.do == "crash" for move in scenario.moves)
    )
    for move in scenario.moves:
        pair = frozenset(move.link or ())
        if move.do == "link-down" and pair not in in_range and ("link-up", pair) not in changes:
            yield CodedWarning(
                Code.UNUSED_ENTRY,
                f"move {move.id}: {format_names(sorted(pair))} are never in radio range, so this"
                " move never happens",
                subject=move.id,
            )
        # Brokers that start in range need a link-up only after a crash or a link-down.
        can_go_down = crashes or ("link-down", pair) in changes
        if move.do == "link-up" and pair in in_range and not can_go_down:
            yield CodedWarning(
                Code.UNUSED_ENTRY,
                f"move {move.id}: {format_names(sorted(pair))} are always in radio range, so this"
                " move never happens",
                subject=move.id,
            )
