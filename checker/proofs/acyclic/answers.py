"""The results of proving that a routing protocol forms no loops. This module needs no Z3."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from roamcheck.nodes.warning_codes import CodedWarning

PROVED = "proved"
BOUNDED = "holds (bounded)"
VIOLATED = "violated"
NOT_PROVED = "not proved"

DEFAULT_PEERS = 3


@dataclass(frozen=True)
class BrokenStep:
    """A step that breaks the induction. Its state may be unreachable."""

    reason: str  # "a node's rank can rise"
    handler: str  # "receive"
    where: str  # "gradient.py:31", or "" if the step runs no code of the model
    lines: tuple[str, ...]  # the state, the call, its changes and the ranks


@dataclass(frozen=True)
class Obstacle:
    """Code that the prover cannot follow, or any other reason why it has no answer."""

    reason: str
    where: str = ""  # "gradient.py:46"
    advice: str = "search with `roamcheck hunt` or `roamcheck check --nodes` instead"


@dataclass
class Verdict:
    """The answer for one `acyclic` property."""

    name: str
    answer: str = NOT_PROVED
    rank: str | None = None  # "(-node.round, node.hops)"
    peers: int | None = None  # the property holds while no step names more other nodes than this
    premises: tuple[str, ...] = ()  # the assumed initial states and inputs, a sentence each
    # Handlers that may raise, as "KeyError in receive (router.py:12)". Such a step changes nothing.
    raising: tuple[str, ...] = ()
    broken_step: BrokenStep | None = None
    obstacle: Obstacle | None = None
    hunt: Any = None  # if violated: the result of the hunt or check that has replayed the loop
    statistics: dict[str, int] = field(default_factory=dict)
    tried: tuple[str, ...] = ()  # the extra searches for a loop: "84 states of its network"
    exception: Any = None  # the result of a hunt or check in which a handler has raised
    is_rank_guessed: bool = False
    lacks_hop: bool = False  # whether no node had a next hop in the prover's random runs

    def retract(self) -> None:
        self.answer = NOT_PROVED
        self.peers = self.rank = None
        self.premises = ()


@dataclass
class ModelProof:
    """The answers for all `acyclic` properties of a model."""

    model: str
    verdicts: list[Verdict] = field(default_factory=list)
    not_judged: tuple[str, ...] = ()  # the names of the other properties
    peers: int | None = None  # a bounded verdict passes if its `peers` equals this
    interrupted: bool = False
    seconds: float = 0.0
    warnings: tuple[
        CodedWarning, ...
    ] = ()  # warnings about the parameters, the user's graph and skipped graphs
    file: str | None = None
    unchecked_networks: tuple[str, ...] = ()
    # The model's `System.declared_name`, to look up a property by its function.
    declared_name: Callable[[str], str] = field(default=str, compare=False, repr=False)

    def accepts(self, verdict: Verdict) -> bool:
        if verdict.answer == BOUNDED:
            return self.peers is not None and verdict.peers == self.peers
        return verdict.answer == PROVED

    @property
    def exit_code(self) -> int:
        if any(verdict.answer == VIOLATED for verdict in self.verdicts):
            return 1
        return 0 if self.verdicts and all(map(self.accepts, self.verdicts)) else 3
