"""`RecordingWorld`: runs each distinct handler call once, and keeps it for the premises' tests."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from roamcheck.model.compiler.layout import Inputs
from roamcheck.model.pubsub.world import World
from roamcheck.nodes.interface import Note
from roamcheck.nodes.recording import Recorder, recorded, traced
from roamcheck.nodes.values.identity import encode_tuple, identity
from roamcheck.spec.own import OwnProperty

Reactions = tuple[tuple[Any, Sequence[Any]], ...]  # the node and its sends; none if it defers


class Call(NamedTuple):
    own: Any  # the node's local state
    event: str  # the name of its handler
    arguments: Inputs

    def key(self) -> tuple[str, str, str]:
        return identity(self.own), self.event, encode_tuple(self.arguments)


class Reaction(NamedTuple):
    """The result of a call, in a form that can be compared."""

    own: Any  # None if the event is deferred; the exception if the handler raises
    sends: tuple[tuple[str, Any], ...] = ()


React = Callable[[Call], Reaction]


def plain(reactions: Reactions) -> Reaction:
    if not reactions:
        return Reaction(None)
    ((node, sends),) = reactions
    pairs = [(each.to, each.word) if type(each) is Note else (each[0], each[1]) for each in sends]
    return Reaction(node.own, tuple(pairs))


class Observation(NamedTuple):
    """A call of a variant's own property."""

    own: OwnProperty
    arguments: tuple[Any, ...]
    holds: bool


class RecordingWorld(World):
    lines: Recorder | None = None  # of a variant

    def __init__(self, plain: World) -> None:
        super().__init__(
            plain.scenario,
            plain.protocol,
            plain.rules.readings,
            assume=plain.assume,
            algorithms=plain.algorithms,
            is_variant=plain.is_variant,
        )
        self.calls: list[tuple[Call, Reactions]] = []
        self.reactions: dict[tuple[str, str, str], Reactions] = {}  # by `Call.key`
        self.observations: list[Observation] = []

    def decide(self, own: OwnProperty, arguments: tuple[Any, ...]) -> bool | str:
        result = super().decide(own, arguments)
        self.observations.append(Observation(own, arguments, holds=result is True))
        return result

    def restarted_state(self, name: str, state: Any, origin: object = None) -> Any:
        if not self.protocol.has_own_broker:
            return super().restarted_state(name, state, origin)
        ((restarted, _),) = self.react(name, state, "restart", ())  # it runs the user's `fresh`
        return restarted

    def react(
        self, node_name: str, state: Any, event: str, arguments: Inputs, connection: int = 0
    ) -> Reactions:
        key = identity(state.own), event, encode_tuple(arguments)  # `Call.key`, in a hot loop
        reactions = self.reactions.get(key)
        if reactions is None:
            inputs = node_name, state, event, arguments
            if self.lines is None:
                reactions = super().react(*inputs)
            else:
                reactions = recorded(self.lines, traced, super().react, *inputs)
            self.reactions[key] = reactions
            self.calls.append((Call(state.own, event, arguments), reactions))
        return reactions
