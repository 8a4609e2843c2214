"""Whatever may happen to what is under way, all engines say the same."""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import partial
from itertools import product
from math import perm
from typing import Any

import pytest

from roamcheck import check, load
from roamcheck.checker.engines import auto, reference
from roamcheck.checker.engines.compiled import engine as compiled
from roamcheck.checker.verdict import Exploration, path_of
from roamcheck.model.interface import Model
from roamcheck.model.network import ALL, Crash, Network, Restart, Tell, Walk
from roamcheck.spec.errors import (
    ModelError,
)
from roamcheck.spec.node import LATER


@dataclass(frozen=True)
class Talker:
    """Takes some words, puts others off, and may answer."""

    other: str
    got: tuple[int, ...] = ()
    back: int = 0

    def receive(self, sender: str | None, word: int) -> Any:
        if sender is None:
            return self, [(self.other, word), (self.other, word + 1)]
        return LATER if word > 3 and not self.got else self.answers(word)

    def answers(self, word: int) -> Any:
        yield replace(self, got=tuple(sorted({*self.got, word})))
        if word == 2:
            yield self, [(self.other, 5)]

    def returned(self, other: str, word: int) -> Any:
        return replace(self, back=min(self.back + word, 9))


def few(one: Talker) -> bool:
    return len(one.got) < 3


def quiet(one: Talker) -> bool:
    return one.got != (1,)


WALKS = [Tell("a", 1), Tell("a", 2), Walk("a", leaves="b", joins="c")]
CRASHES = [Tell("a", 1), Tell("a", 2), Crash("b"), Restart("b")]


@pytest.mark.parametrize("moves", [WALKS, CRASHES], ids=["walks", "crashes"])
@pytest.mark.parametrize(
    ("order", "duplicates", "losses"), [*product(("any", "fifo"), (0, 1), (0, 1)), ("any", ALL, 0)]
)
@pytest.mark.integration
def test_engines_agree(order: str, duplicates: float, losses: float, moves: list[Any]) -> None:
    how: Any = {"order": order, "duplicates": duplicates, "losses": losses, "loss_told": losses > 0}
    told = answers(talk(moves, **how), max_depth=6)
    assert told[0] == told[1] == told[2]
    assert told[0][0].states > 20


@pytest.mark.parametrize("states", [40, 100, 200, 333])
def test_they_agree_on_what_a_search_has_seen_that_ends_early(states: int) -> None:
    """The last batch of states was not asked what is asked at rest, and it held."""
    told = answers(talk(CRASHES, order="any", losses=1), max_states=states)
    assert told[0] == told[1] == told[2]
    assert (told[0][1][1] is None) == (states < 100)


def talk(moves: list[Any], **how: Any) -> Network:
    nodes = {"a": Talker("b"), "b": Talker("a"), "c": Talker("a")}
    links = [("a", "b"), ("a", "c")]
    return Network(nodes, links, moves, **how, always=[few], at_rest=[quiet])


def answers(net: Network, **limits: Any) -> list[tuple[Any, list[int | None]]]:
    """Of each engine the counts, and how long each property's run is."""

    def explore(engine: Any, model: Model) -> Exploration:
        exploration = engine(model, **limits)
        if exploration.failed is not None:
            raise exploration.failed.cause  # with_model retries after a RebuildModel
        return exploration

    told = []
    for engine in (reference.explore, auto.explore, compiled.explore):
        found = load(net).with_model(partial(explore, engine))
        runs = map(path_of, found.verdicts.values())
        told.append((found.counts, [None if run is None else run.length for run in runs]))
    return told


@dataclass(frozen=True)
class Forgetful:
    """Its author has forgotten a `return`."""

    def timers(self) -> Any:
        return None

    def timeout(self, name: str) -> Any:
        return self


@pytest.mark.parametrize("engine", ["reference", "tabled"])
def test_timers_that_are_none_are_a_mistake(engine: str) -> None:
    """One engine took them for no timers, and all held."""
    with pytest.raises(ModelError, match="answers None"):
        check(Network({"a": Forgetful()}, []), engine=engine)


@dataclass(frozen=True)
class Diary:
    """Has as many values as there are states."""

    got: tuple[int, ...] = ()

    def receive(self, sender: str | None, word: int) -> Diary:
        return Diary((*self.got, word))


def test_what_is_new_in_each_state_is_asked_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    """Look-up tables would only get in the way."""
    monkeypatch.setattr(auto, "COMPILE_THRESHOLD", 20)
    monkeypatch.setattr(compiled, "explore", None)
    net = Network({"diary": Diary()}, [], [Tell("diary", word) for word in range(5)])
    assert check(net).stats.states == sum(perm(5, known) for known in range(6))
