"""Observe whether a variant uses the link layer, which a model with links as queues lacks.

A variant's functions are pure, so frames can affect them only through their arguments. During each
call, every field that would hold the layer's state holds a `Sealed` value instead. Copying a node
passes that value on. Using it, losing it or sending a frame raises `LinkLayerUsed`, and the checker
then searches the frames. Python reports neither `is` nor `type(...)` to a value, so those two are
not observed on such a field; the audit on frames remains.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from functools import partial
from typing import Any, NoReturn

from roamcheck.model.network import Net
from roamcheck.nodes.errors import ModelError
from roamcheck.spec.copying import replace
from roamcheck.spec.own import Link
from roamcheck.spec.protocols import Behaviour
from roamcheck.spec.pubsub import LINK_LAYER, Party
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.state import Broker, Publisher, Subscriber

# By class, the fields whose values depend on frames. A subclass comes before its base.
FIELDS = {
    ArrowBroker: ("lines",),
    Broker: ("link_ends",),
    Subscriber: ("link_end", "handed_in"),
    Publisher: ("link_end",),
    Net: ("in_flight",),  # it also lists ACKs and repeated frames, and omits lost ones
}
# The modules that hash or walk whole nodes to check a variant, and pass nothing on to it.
GUARDS = (".variants.linking", ".values.identity", ".limits.gauge", ".guards.mutation_guard")
OPERATIONS = "getattribute len iter getitem contains hash repr add radd mul rmul eq ne lt le gt ge"


class LinkLayerUsed(ModelError):
    """A variant has used the link layer, so its links cannot be searched as queues."""


class Sealed(tuple[Any, ...]):
    """Stands for a field's value during one call. To the guards it is an empty tuple.

    Its attributes `seal`, `field` and `closed` are set by `Seal.sealed`, and read with `parts`.
    """

    def without(self, z: str) -> Sealed:
        """Return the value after `Broker.unlinked` has dropped the line to z."""
        rest = Sealed()
        parts(rest).update(parts(self), closed={*parts(self)["closed"], z})
        return rest


def parts(value: Sealed) -> dict[str, Any]:
    return object.__getattribute__(value, "__dict__")  # type: ignore[no-any-return]


def observed_operation(name: str) -> Callable[..., Any]:
    """Return the special method `name` of `Sealed`, which reports a use, except by a guard."""

    def operate(self: Sealed, *arguments: Any) -> Any:
        if name in ("__eq__", "__ne__") and arguments[0] is self:
            return name == "__eq__"  # as in `after == before`: true whatever the frames are
        caller: Any = sys._getframe(1)
        while caller.f_code.co_name == "__hash__":
            caller = caller.f_back
        module = str(caller.f_globals.get("__name__"))
        is_guard = module.startswith("roamcheck.") and module.endswith(GUARDS)
        if is_guard or (name == "__getattribute__" and arguments[0] == "without"):
            return getattr(tuple, name)(self, *arguments)
        parts(self)["seal"].report(f"reads `{parts(self)['field']}`")

    return operate


for operation in OPERATIONS.split():
    setattr(Sealed, f"__{operation}__", observed_operation(f"__{operation}__"))


def layer_fields(value: object) -> tuple[str, ...]:
    return next((names for cls, names in FIELDS.items() if isinstance(value, cls)), ())


class Seal:
    """The context of one call. It remembers a use, since the variant may catch the error."""

    error: LinkLayerUsed | None = None

    def __enter__(self) -> Seal:
        return self

    def __exit__(self, *_: object) -> None:
        if self.error is not None:
            raise self.error from None

    def report(self, use: str) -> NoReturn:
        self.error = self.error or LinkLayerUsed(f"the variant {use}")
        raise self.error

    def sealed(self, value: Any) -> Any:
        """Return an argument in which the link layer's fields are sealed."""
        if type(value) is tuple:
            return tuple(map(self.sealed, value))
        if isinstance(value, Link):  # its messages are those of the queues
            return value._replace(i=self.sealed(value.i), j=self.sealed(value.j))
        if isinstance(value, Net):
            value = replace(value, nodes={n: self.sealed(node) for n, node in value.nodes.items()})
        elif hasattr(value, "__post_init__") and replace(value) != value:
            self.report("changes a node whenever the link layer copies it")
        marks = {name: Sealed() for name in layer_fields(value)}
        for name, mark in marks.items():
            parts(mark).update(seal=self, field=name, closed=set())
        return replace(value, **marks) if marks else value


def read_sealed(function: Callable[..., Any], *arguments: Any) -> Any:
    """Call a function that only reads nodes, such as a property. Raises LinkLayerUsed."""
    with Seal() as seal:
        return function(*seal.sealed(arguments))


def check_sealed(check: Callable[..., Any], values: tuple[Any, ...]) -> Any:
    """Evaluate a bundled predicate, which may call the methods of a variant's brokers."""
    with Seal() as seal:
        return check(tuple(seal.sealed(v) if isinstance(v, Broker) else v for v in values))


def react_sealed(node: Party[Any], event: str, arguments: tuple[Any, ...], may_crash: bool) -> Any:
    """Return the result of a node's handler `event`. Raises LinkLayerUsed."""
    with Seal() as seal:
        result = getattr(node.with_own(seal.sealed(node.own)), event)(*arguments)
        after, sends = result if type(result) is tuple else (result, ())
        if not isinstance(after, Party):  # the node defers the event
            return result
        for to, message in (send for send in sends if isinstance(send, tuple)):
            if isinstance(message, LINK_LAYER):
                seal.report("sends a frame or an ACK")
            if to in node.family.publishers:
                seal.report("sends to a publisher, which has a channel only for ACKs")
            # In a crash that link fails too, and its frames would return in another order.
            is_rerouted = event == "link_down" and node.family.protocol.carries_event(message)
            if is_rerouted and may_crash and after.linked(to):
                seal.report("sends an event in on_link_down, and its broker may crash")
        is_broker = isinstance(node.own, Broker)
        # A link has frames only while its node lists it, and starts again if its line is dropped.
        opened = {arguments[0]} if event in ("link_up", "opened") else set()
        closed = {arguments[0]} if event == "link_down" and is_broker else set()
        links = set() if event == "restart" else (node.links | opened) - closed
        if is_broker and after.links != links:
            seal.report("changes a broker's links")
        restored = {name: getattr(node.own, name) for name in layer_fields(node.own)}
        for name in restored.keys() - {"link_end"}:  # no variant can write a client's end
            value = getattr(after.own, name)
            if type(value) is Sealed:
                is_kept = parts(value) == {"seal": seal, "field": name, "closed": closed}
            else:
                is_kept = event == "restart" and not value
            if not is_kept:
                seal.report(f"writes `{name}`")
        return after.with_own(replace(after.own, **restored)), sends


def sealed_behaviour(acts: Behaviour) -> Behaviour:
    """Return `acts` for calls from outside a step: of properties, timers and the first state."""

    def change(*arguments: Any) -> Broker:
        broker = acts.change(*arguments)  # no frame has been sent yet, so a read is harmless
        if broker.all_lines():
            Seal().report("starts with frames")
        return broker

    def timers(table: Any) -> dict[str, Any]:
        return {n: t._replace(running=partial(read_sealed, t.running)) for n, t in table.items()}

    return replace(
        acts,
        change=change,
        held=partial(read_sealed, acts.held),
        properties={name: partial(read_sealed, f) for name, f in acts.properties.items()},
        timers=timers(acts.timers),
        subscriber_timers=timers(acts.subscriber_timers),
    )
