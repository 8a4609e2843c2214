"""Each breach of the papers' protocols as a sentence in a reader's terms, with the facts of the run
that show it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Mapping
from typing import NamedTuple

from roamcheck.checker.failures import NO_EXCEPTION
from roamcheck.checker.traces.fates import GONE, LOST, RETURNED, TAKEN, Message
from roamcheck.checker.traces.trace import Trace
from roamcheck.spec.messages import describe
from roamcheck.spec.state import Broker

from .trace import config_of

# where time goes on: what is wrong at the end of a period may be mended in the next
NEXT_PERIOD = "othing is left to happen", "othing happens before the next period"
NOTHING = "Nothing is left to happen that would correct it."


class Told(NamedTuple):
    """What is wrong, and what is known of it."""

    sentence: str
    detail: str


class Run(NamedTuple):
    """What a sentence is made of."""

    values: Mapping[str, str]  # of the breach; "?" for what it does not have
    found: Trace
    messages: list[Message]


def breach(found: Trace, messages: list[Message]) -> Told:
    """What the run shows."""
    config = config_of(found)
    if found.violation is None or found.property is None:
        return Told(
            config.scenario.title, "A run that is shown for its own sake; nothing is wrong."
        )
    if found.property == NO_EXCEPTION:
        return Told("A handler raises an exception.", found.violation.conjunct)
    run = Run(defaultdict(lambda: "?", found.violation.values), found, messages)
    if found.loop_start is not None:
        return goes_round(run, found.loop_start)
    told = SENTENCES[found.property](run)
    if config.scenario.overlay is None:
        return told
    return told._replace(detail=told.detail.replace(*NEXT_PERIOD))


def subject(found: Trace) -> str:
    """The event that the breach is about; the subscriber, if it is about routes."""
    values = dict(found.violation.values) if found.violation else {}
    if found.loop_start is not None:
        turn = (step.message for step in found.steps[found.loop_start :])
        return next((str(getattr(m, "event", "")) for m in turn if m is not None), "")
    if "published" in values:
        return values["received"].split(", ")[-1]
    return values.get("event") or values.get("subscriber", "")


def goes_round(run: Run, loop: int) -> Told:
    """An endless run."""
    turn = [m for m in run.messages if m.fate == TAKEN and (m.ended or 0) > loop]
    who = " and ".join(sorted({m.receiver for m in turn}))
    event = subject(run.found)
    what = f"Event {event}" if event else describe(turn[0].word) if turn else "The same"
    last = run.found.length
    return Told(
        f"{what} goes round between {who or 'the same brokers'} for ever.",
        f"Steps {loop + 1}–{last} repeat, and nobody has to do anything else.",
    )


def not_delivered(run: Run) -> Told:
    """delivered, eventual-delivery"""
    event, subscriber = run.values["event"], run.values["subscriber"]
    return Told(f"Event {event} never reaches subscriber {subscriber}.", trail(run, event))


def trail(run: Run, event: str) -> str:
    """Where an event was last seen: facts of the run alone."""
    last_state = run.found.vectors[-1]
    for value in last_state:
        for subscriber, events in value.queues if isinstance(value, Broker) else ():
            if event in events:
                return f"{value.me} still keeps it for {subscriber}, and nothing is left to happen."  # type: ignore[attr-defined]
    carried = [m for m in run.messages if getattr(m.content, "event", None) == event]
    if not carried:
        return "No broker has sent it on."
    last = max(carried, key=lambda m: (m.ended or 0, m.fate != TAKEN))
    way = f"Last seen in {describe(last.content)} from {last.sender} to {last.receiver}"
    return f"{way}: " + {
        TAKEN: f"{last.receiver} took it in step {last.ended} and sent it to nobody.",
        LOST: f"the radio lost it in step {last.ended}.",
        GONE: f"it went with their link in step {last.ended}.",
        RETURNED: (
            f"their link fell in step {last.ended}, it came back, and {last.sender} did nothing"
            " with it."
        ),
    }.get(last.fate, "it is still under way.")


def twice(run: Run) -> Told:
    """no-duplicate"""
    event, subscriber = run.values["event"], run.values["subscriber"]
    copies = [
        m
        for m in run.messages
        if m.receiver == subscriber and m.fate == TAKEN and getattr(m.content, "event", 0) == event
    ][:2]
    sent = list(dict.fromkeys(f"{m.sender} in step {m.sent}" for m in copies))
    by = f"{'Both were' if len(sent) == 1 else 'They were'} sent by {' and '.join(sent)}."
    return Told(f"Subscriber {subscriber} receives event {event} twice.", by if sent else "")


def unwanted(run: Run) -> Told:
    """no-replay"""
    event, subscriber = run.values["event"], run.values["subscriber"]
    return Told(
        f"Event {event} reaches subscriber {subscriber}, which had missed it and did not want it.",
        f"{subscriber} came back without replay.",
    )


def other_matching(run: Run) -> Told:
    """same-matching"""
    v = run.values
    return Told(
        f"For event {v['event']} the first broker names {v['named']}; {v['broker']} would match"
        f" {v['matching']}.",
        "A filter that had yet to reach one of them makes the difference.",
    )


def out_of_order(run: Run) -> Told:
    """publisher-order"""
    v = run.values
    return Told(
        f"Subscriber {v['subscriber']} receives {v['received']}; {v['publisher']} published"
        f" {v['published']}.",
        "The order of one publisher is not kept.",
    )


def phantom(run: Run) -> Told:
    """no-phantom"""
    v = run.values
    why = (
        f"It matches none of the filters that {v['subscriber']} had asked for: {v['asked for']}."
        if v["asked for"] != "?"
        else "Nobody has published it."
    )
    return Told(f"Subscriber {v['subscriber']} receives event {v['event']}, unasked.", why)


def no_way(run: Run) -> Told:
    """no-routing-loop"""
    subscriber, at = run.values["subscriber"], run.values["attached to"]
    path = run.values["path"].removesuffix(" (down)").split(" → ")
    last, way = path[-1], " → ".join(path)
    before = path[-2] if len(path) > 1 else last
    if last == subscriber:
        return Told(
            f"{before} takes {subscriber} for its own; {subscriber} is at {at}.",
            f"An event for {subscriber} that comes to {before} goes no further.",
        )
    if last == "nowhere":
        return Told(
            f"{before} knows no way to subscriber {subscriber}.",
            f"What is for {subscriber} goes {' → '.join(path[:-1])} and ends there.",
        )
    if last == "(lost)":
        return Told(
            f"{before} has no way to subscriber {subscriber}, who is at {at}.",
            "Nothing is left to happen that would tell it.",
        )
    if last in path[:-1]:
        return Told(
            f"The way to subscriber {subscriber} runs in a circle.",
            f"It goes {way}; {subscriber} is at {at}.",
        )
    return Told(
        f"The way to subscriber {subscriber} breaks off at {before}.",
        f"Its next hop is {last}, to which it has no link; {subscriber} is at {at}.",
    )


def two_ways(run: Run) -> Told:
    """one-next-hop"""
    v = run.values
    hops = v["next hops"].replace(", ", " and to ")
    return Told(
        f"{v['broker']} sends what is for {v['subscriber']} two ways: to {hops}.",
        "All filters of a subscriber should lead one way.",
    )


def stranded(run: Run) -> Told:
    """no-stranded-event"""
    v = run.values
    return Told(
        f"{v['broker']} keeps {v['queue']} for {v['subscriber']} and will never send it.",
        "Nothing is left to happen.",
    )


def wrong_distance(run: Run) -> Told:
    """hop-count-exact"""
    v = run.values
    right = int(v["distance"]) + 1
    return Told(
        f"{v['broker']} takes {v['subscriber']} for {v['T_i(s).h']} hops away; it is {right}.",
        NOTHING,
    )


def wrong_table(run: Run) -> Told:
    """routing-converged"""
    v = run.values
    broker, subscriber, hop = v["broker"], v["subscriber"], v["next hop"]
    if hop == "(lost)":
        return Told(
            f"{broker} has no way to subscriber {subscriber}, though there is one.",
            f"It leads over {v['overlay']}; nothing is left to happen that would tell {broker}.",
        )
    if hop != "?":
        home = v["overlay"] == subscriber
        where = f"{subscriber} is at {broker} itself" if home else f"the way is over {v['overlay']}"
        return Told(f"{broker} sends what is for {subscriber} to {hop}; {where}.", NOTHING)
    knows, whose = v["has"] if v["has"] != "?" else v["knows"], ""
    if subscriber != "?":
        whose = f" of {subscriber}"
    return Told(f"{broker} should know {v['wanted']}{whose} and knows {knows}.", NOTHING)


def too_new(run: Run) -> Told:
    """timestamp-bound"""
    v = run.values
    return Told(
        f"{v['broker']} has news of {v['subscriber']} that {v['subscriber']} never sent.",
        listed(run),
    )


def two_arrows(run: Run) -> Told:
    """arrow"""
    return Told("The two ends of a link do not agree on where a subscriber is.", listed(run))


def ill_formed(run: Run) -> Told:
    """well-formed"""
    return Told("A table or a message names what does not exist, or says it twice.", listed(run))


def restless(run: Run) -> Told:
    """eventual-quiescence: told as an endless run"""
    return Told("The brokers never come to rest.", listed(run))


def ring(run: Run) -> Told:
    """no-hop-cycle"""
    return Told(
        "The next hops lead round in a ring.",
        f"{run.values['next hops']}: who follows them never comes to a leader.",
    )


def never_settles(run: Run) -> Told:
    """settles"""
    step = run.found.steps[-1]
    hops = (step.before[0].parents, step.after[0].parents)  # type: ignore[attr-defined]
    (b, old), (_, new) = next(pair for pair in zip(*hops, strict=True) if pair[0] != pair[1])
    return Told(
        "The tree is never at rest: it changes for ever, though nothing moves.",
        f"{b} leaves {old} for {new}, and time leads back to where it follows {old}.",
    )


def two_leaders(run: Run) -> Told:
    """one-leader"""
    v = run.values
    return Told(
        f"{v['broker']} follows {v['follows']}, though it can hear of {v['the best is']}.",
        "It stays so, period after period.",
    )


def no_tree(run: Run) -> Told:
    """spanning-tree"""
    v = run.values
    return Told(
        f"The next hops of {v['broker']} do not lead to its leader, {v['its leader']}.",
        f"They go {v['path']}. It stays so, period after period.",
    )


def listed(run: Run) -> str:
    """The values of the breach."""
    said = run.found.violation
    assert said is not None
    return "; ".join([said.conjunct, *(f"{name} = {value}" for name, value in said.values)]) + "."


SENTENCES: Mapping[str, Callable[[Run], Told]] = {
    "well-formed": ill_formed,
    "one-next-hop": two_ways,
    "no-phantom": phantom,
    "no-duplicate": twice,
    "timestamp-bound": too_new,
    "arrow": two_arrows,
    "routing-converged": wrong_table,
    "no-routing-loop": no_way,
    "no-stranded-event": stranded,
    "delivered": not_delivered,
    "eventual-quiescence": restless,
    "eventual-delivery": not_delivered,
    "no-replay": unwanted,
    "same-matching": other_matching,
    "publisher-order": out_of_order,
    "hop-count-exact": wrong_distance,
    "no-hop-cycle": ring,
    "settles": never_settles,
    "one-leader": two_leaders,
    "spanning-tree": no_tree,
}
