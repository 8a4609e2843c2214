"""Check that subscribers get the right events: none lost, duplicated, reordered or unwanted.

`Judge` is an extra node that records the moves, the publications and what each subscriber delivers
to its application. It sees nothing else of the protocol. The properties below read its state.
"""

from __future__ import annotations

from typing import Any

from roamcheck.model.property_flags import HoldsBut, needs_rest, on_request
from roamcheck.nodes.class_node import Node
from roamcheck.nodes.interface import LATER

from .nodes import READY, matches


class Judge(Node):
    stray: str | None = None  # set by `UnsubscriptionJudge` to describe an unwanted delivery

    def __init__(self, subscribers: tuple[str, ...], wanted: str) -> None:
        self.published: list[str] = []
        self.asked = {s: [wanted] for s in subscribers}  # every filter that each has ever had
        self.had: dict[str, list[str]] = {s: [] for s in subscribers}
        # The events that have yet to arrive, each with the filters for which it is owed.
        self.owed: dict[str, dict[str, tuple[str, ...]]] = {s: {} for s in subscribers}
        # The (subscriber, event) pairs that must arrive unless a further move happens.
        self.due: list[tuple[str, str]] = []
        self.served: tuple[str, ...] = ()  # the attached subscribers, if the brokers form one tree
        self.leaving: list[str] = []  # subscribers that are to move, but have not called `ready`
        self.has_recovered = False
        self.twice: str | None = None
        self.phantom: str | None = None
        self.late: str | None = None

    def receive(self, sender: None, message: Any) -> Any:
        match message:
            case "published", event, owed, due, *_:
                self.published.append(event)
                for s, filters in owed:
                    self.owed[s][event] = filters
                self.due += [(s, event) for s in due]
            case "moved", served:
                self.served, self.due = served, []
            case "filters", s, filters:
                self.change_filters(s, filters)
            case "leaving", s:
                self.leaving = sorted([*self.leaving, s])
            case "left", s if s in self.leaving:
                return LATER
            case ("recovered",):
                self.has_recovered = True
            case "dropped", s:
                self.noted((s, READY))
        return None

    def change_filters(self, s: str, filters: tuple[str, ...]) -> None:
        self.asked[s] = sorted(self.asked[s] + [f for f in filters if f not in self.asked[s]])
        self.owed[s] = {
            event: kept
            for event, reasons in self.owed[s].items()
            if (kept := tuple(f for f in reasons if f in filters))
        }

    def noted(self, word: tuple[str, str]) -> None:
        s, event = word
        if event == READY:
            self.leaving = [other for other in self.leaving if other != s]
        elif event not in self.published:
            self.phantom = self.phantom or f"{s} receives {event}, which is no published event"
        elif not matches(event, self.asked[s]):
            self.phantom = self.phantom or f"{s} receives {event}, which it has not asked for"
        elif event in self.had[s]:
            self.twice = self.twice or f"{s} receives {event} twice"
        else:
            had = dict.fromkeys(self.had[s])  # for speed: a long run has a thousand events
            for newer in filter(had.__contains__, self.published[self.published.index(event) :]):
                if newer.partition("@")[2] == event.partition("@")[2]:
                    self.late = self.late or f"{s} receives {event} after {newer}"
            self.had[s] = sorted([*self.had[s], event])
            self.owed[s].pop(event, None)
            if word in self.due:
                self.due.remove(word)


class UnsubscriptionJudge(Judge):
    """A judge that also notices the delivery of an event after an unsubscription.

    It counts only events that are published at rest. Stored traces have digests of its state, so
    further records belong in a subclass.
    """

    WHEN = "at rest after it unsubscribed"

    def __init__(self, subscribers: tuple[str, ...], wanted: str) -> None:
        super().__init__(subscribers, wanted)
        self.unwanted: list[tuple[str, str]] = []  # (subscriber, event)
        self.stray = None

    def receive(self, sender: None, message: Any) -> Any:
        match message:
            case "published", event, _, _, *unwanted if not self.stray:
                self.unwanted += [(s, event) for s in unwanted if matches(event, self.asked[s])]
            case "filters", s, filters:  # a subscriber that subscribes again may get older events
                self.unwanted = [
                    (t, e) for t, e in self.unwanted if t != s or not matches(e, filters)
                ]
        return super().receive(sender, message)

    def noted(self, word: tuple[str, str]) -> None:
        if word in self.unwanted:
            self.stray = f"{word[0]} receives {word[1]}, published {self.WHEN}"
            self.unwanted = []
        super().noted(word)


class RoamingJudge(UnsubscriptionJudge):
    """A judge that also counts events published at any time after an unsubscription and a rest.

    That rest must find the subscriber attached and the brokers in one tree, so that every broker
    could learn of it. The records add states, so only models with unsubscriptions use this judge.
    """

    WHEN = "after it unsubscribed and the network rested"

    def __init__(self, subscribers: tuple[str, ...], wanted: str) -> None:
        super().__init__(subscribers, wanted)
        self.filters = {s: [wanted] for s in subscribers}
        self.recent = {s: [wanted] for s in subscribers}  # the filters had since the last such rest

    def receive(self, sender: None, message: Any) -> Any:
        match message:
            case ("rested",):
                self.recent |= {s: [*self.filters[s]] for s in self.served}
            case "filters", s, filters:
                self.filters[s] = [*filters]
                self.recent[s] = sorted({*self.recent[s], *filters})
            case "published", event, owed, due, *unwanted:
                unwanted += [s for s in self.recent if not matches(event, self.recent[s])]
                message = "published", event, owed, due, *sorted({*unwanted})
        return super().receive(sender, message)


def no_duplicate(judge: Judge) -> bool | str:
    """A subscriber receives each event at most once."""
    return judge.twice or True


def no_phantom(judge: Judge) -> bool | str | HoldsBut:
    """A subscriber receives only published events, for filters that it has had."""
    if judge.stray and not judge.phantom:
        return HoldsBut("no_unwanted", "a subscriber still gets events after it has unsubscribed")
    return judge.phantom or True


@on_request
def no_unwanted(judge: Judge) -> bool | str:
    """An event that is published after an unsubscription and a rest is not delivered."""
    return judge.stray or True


def in_order(judge: Judge) -> bool | str:
    """The events of one publisher arrive in order."""
    return judge.late or True


def no_loss(judge: Judge) -> bool | str:
    """Each attached subscriber has the events that it is owed, once the brokers form one tree."""
    for s in judge.served:
        if judge.owed[s]:
            return f"{s} is owed {min(judge.owed[s])}"
    return True


@needs_rest
def service_resumes(judge: Judge) -> bool | str:
    """An event arrives if nothing moves from a moment of rest before it, and nobody is held up."""
    if judge.leaving:
        return f"{judge.leaving[0]} is never ready to leave"
    return f"{judge.due[0][0]} does not get {judge.due[0][1]}" if judge.due else True


def rests_again(judge: Judge) -> bool:
    """The network comes to rest after a move and an event, but for its periodic timers."""
    return judge.has_recovered


def something_is_owed(judge: Judge) -> bool:
    """The network comes to rest after a subscription. Otherwise no event could be lost."""
    return any(judge.owed.values())
