"""What can be wrong with who leads, and with an overlay by messages."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from roamcheck.spec.filters import show
from roamcheck.spec.heartbeats import priority

from .data import Scenario
from .tables import Problem, choices, listed


def check_leaders(s: Scenario, component: Mapping[str, list[str]]) -> None:
    path, found = ("network", "leaders"), show(s.leaders)
    leader_of: dict[str, str] = {}
    for leader in s.leaders:
        if leader not in component:
            raise Problem(
                path,
                found,
                f"{listed([leader])} is no broker",
                choices("brokers", s.brokers, leader),
            )
        if leader in leader_of:
            both = (
                f"{leader_of[leader]} and {leader} lead the same component"
                f" ({listed(sorted(component[leader]))})"
            )
            raise Problem(path, found, both, "keep one: a component has exactly one leader")
        leader_of |= dict.fromkeys(component[leader], leader)
    for broker in s.brokers:
        if broker not in leader_of:
            members = sorted(component[broker])
            raise Problem(
                path,
                found,
                f"nobody leads the component of {listed(members)}",
                f"add one of {listed(members)}",
            )


def check_overlay(s: Scenario, component: Mapping[str, list[str]]) -> None:
    """Of an overlay by messages: the links are its tree, and it moves by itself."""
    by_messages = s.overlay is not None
    for number, move in enumerate(s.moves):
        if move.do in (("migrate", "merge") if by_messages else ("link-up",)):
            hint = (
                "the overlay does that by itself: link-up and link-down say who hears whom"
                if by_messages
                else 'it needs [overlay] kind = "heartbeat"; here brokers migrate and merge'
            )
            raise Problem(("moves", number, "do"), show(move.do), "not on this overlay", hint)
    budgets = ("broker_moves", "merges", "link_failures") if by_messages else ("link_changes",)
    for name in budgets:
        if count := getattr(s.free, name):
            hint = "link-changes" if by_messages else "link-failures"
            raise Problem(
                ("free", name.replace("_", "-")),
                str(count),
                "not on this overlay",
                f"give {hint} instead",
            )
    if s.overlay is None:
        return
    path, hears = ("overlay", "radio"), {broker: {broker} for broker in s.brokers}
    for u, v in s.overlay.radio:
        for end in (u, v):
            if end not in hears:
                raise Problem(
                    path, show([u, v]), f"{end} is no broker", choices("brokers", s.brokers, end)
                )
        both = hears[u] | hears[v]
        hears |= dict.fromkeys(both, both)
    known = {frozenset(pair) for pair in s.overlay.radio}
    for u, v in s.links:
        if frozenset((u, v)) not in known:
            hint = f"add {show([u, v])}: neighbours hear each other"
            raise Problem(path, show(s.overlay.radio), f"{u} and {v} have a link", hint)
    for broker in s.brokers:
        if apart := sorted(hears[broker] - {*component[broker]}):
            hint = f"add a link, so that the links are a tree of {listed(sorted(hears[broker]))}"
            problem = f"{broker} can hear of {apart[0]}, and no links lead there"
            raise Problem(("network", "links"), show(s.links), problem, hint)
        best = min(hears[broker], key=priority)
        if best not in s.leaders:
            others = f"{listed(sorted(hears[broker]))} follow {best}, whose name comes first"
            raise Problem(("network", "leaders"), show(s.leaders), others, f"{best} leads")


def never_heard(s: Scenario) -> Iterator[str]:
    """Moves of an overlay by messages that can never happen."""
    if s.overlay is None or s.free.link_changes:
        return
    heard = {frozenset(pair) for pair in s.overlay.radio}
    changes = {(move.do, frozenset(move.link)) for move in s.moves if move.link}
    crashes = s.free.crashes + s.free.volatile_crashes + sum(move.do == "crash" for move in s.moves)
    for move in s.moves:
        pair = frozenset(move.link or ())
        if move.do == "link-down" and pair not in heard and ("link-up", pair) not in changes:
            yield f"move {move.id}: {listed(sorted(pair))} never hear each other: it never happens"
        falls = crashes or ("link-down", pair) in changes
        if move.do == "link-up" and pair in heard and not falls:
            yield f"move {move.id}: {listed(sorted(pair))} hear each other anyway"
