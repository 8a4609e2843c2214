"""Build each Spark process's copy of the model, and keep the copies consistent.

The driver and the executors refer to steps, properties and the parts of a state by index. So all
copies must declare these in the same order, even if the user's code builds them by iterating over a
set. An executor restores the driver's order, and then compares a hash of its copy with the
driver's.
"""

from __future__ import annotations

import pickle
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, nullcontext
from dataclasses import fields
from functools import partial
from typing import Any

from roamcheck.checker.core.loading.libraries import require_libraries
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.core.networks.observations import Observations
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.system import ModelBuilder, System, Uses, json_digest
from roamcheck.checker.engines.context import NO_CONTEXT, SearchContext
from roamcheck.checker.shipping import ship_system
from roamcheck.checker.verdicts import vacuity
from roamcheck.model.interface import Model
from roamcheck.model.network import Network
from roamcheck.nodes.objects.forms import digest
from roamcheck.nodes.values.identity import canonical

from .codec import ValueCodec
from .snapshots import SnapshotCodec

ModelFactory = Callable[[], Model | System]
NONDETERMINISM_HINT = (
    "it must not depend on set order, randomness or the environment; iterate over sorted(...)"
)


class Replica:
    """A model with the builder that made it, if there is one."""

    def __init__(
        self, model: Model, builder: ModelBuilder | None = None, context: SearchContext = NO_CONTEXT
    ) -> None:
        """Wrap `model`, and choose the codec that serializes its values for other processes.

        `self.compiler` and `self.network` are None unless the model is a user's `Network`. If its
        nodes are mutable, `self.lowering` makes immutable snapshots of them, which need a
        `SnapshotCodec`.
        """
        self.model = model
        self.context = context
        self.system = system = None if builder is None else builder.system
        self.observations = Observations(model, builder)
        self.compiler = builder.compiler if isinstance(builder, NetworkBuilder) else None
        self.lowering = builder.lowering if isinstance(builder, NetworkBuilder) else None
        self.network = None if self.compiler is None else self.compiler.net
        # The names of the model's own modules, which the codec may import to find a class.
        modules = (system and system.sources()) or ()
        with self.imports():
            self.codec = (
                SnapshotCodec(self.lowering, modules)
                if self.lowering
                else ValueCodec(self.network, modules)
            )

    @classmethod
    def build(cls, factory: ModelFactory) -> Replica:
        """Build an executor's copy from a factory, which returns a model or a whole system."""
        built = factory()
        if isinstance(built, Model):
            return cls(built)
        builder = built.builder()
        builder.prepare(Uses(reach=True))
        model = builder.with_model(as_explored)
        return cls(model, builder, builder.context)

    def imports(self) -> AbstractContextManager[object]:
        """Return the context in which the model's code can run."""
        return nullcontext() if self.system is None else self.system.imports()

    def signature(self) -> str:
        """Return a hash of everything that processes refer to by index. Raises ModelError."""
        model = self.model
        return json_digest(
            [
                [slot.name for slot in model.layout.slots],
                [*map(str, model.steps)],
                [prop.name for prop in model.properties],
                [[self.codec.serialize(v).hex() for v in s] for s in model.initial_states],
                None if self.network is None else declaration_order(self.network),
            ]
        )


def as_explored(model: Model) -> Model:
    """Return the model with extra properties that detect vacuous passes, if it declares premises.

    For example, "if A then B" passes vacuously if its premise A is never true.
    """
    return vacuity.with_premises(model) if model.semantics.declares_premises else model


def shipped_factory(builder: ModelBuilder) -> ModelFactory:
    """Return a picklable function that loads the builder's current system on an executor."""
    system = builder.system
    load = ship_system(system).load
    pickle.dumps(load)  # fail here: Spark would bury a ShippingError in a traceback
    # A TOML scenario is data. Only a `Network`, which is code, may load in a different order.
    if not isinstance(system, NetworkSystem):
        return load
    factory = partial(load_in_order, load, declaration_order(system.network), system.network.links)
    libraries = builder.library_hashes()
    # If the model uses third-party libraries, the executor first checks that it has the same.
    return partial(load_with_libraries, factory, libraries) if libraries else factory


def load_with_libraries(load: Callable[[], System], expected: Mapping[str, str]) -> System:
    """Return `load()`. Raises ModelError if this process's libraries differ from the driver's."""
    require_libraries(expected)
    return load()


def declaration_order(network: Network) -> dict[str, list[str]]:
    """Return, for each collection in the `Network` such as its nodes, the items' keys in order."""
    return {
        field.name: [*map(order_key, items)]
        for field in fields(network)
        if isinstance(items := getattr(network, field.name), tuple | list | Mapping)
        and field.name not in ("environment", "links")
    }


def order_key(item: object) -> str:
    """Return a process-independent key that identifies a node's name, a move or a property."""
    if isinstance(item, tuple | list):
        return json_digest([*map(order_key, item)])
    # Encode functions with `canonical`, which includes their captured values. Encode data with the
    # codec, since `canonical` may give another result once the data has been pickled.
    return digest(canonical(item) if callable(item) else ValueCodec().term(item))


def load_in_order(load: Callable[[], System], order: Mapping[str, list[str]], links: Any) -> System:
    """Load a network, and give it the driver's `links` and the driver's order of declarations.

    The order differs between processes if the user's code iterates over a set. `order` is the
    driver's `declaration_order`. A collection is reordered only if it has the same items as the
    driver's.
    """
    system = load()
    assert isinstance(system, NetworkSystem)
    changes: dict[str, Any] = {} if links == system.network.links else {"links": links}
    for name, keys in declaration_order(system.network).items():
        wanted = order.get(name, [])
        if keys != wanted and sorted(keys) == sorted(wanted):
            items = getattr(system.network, name)
            ordered = sorted(items, key=lambda item: wanted.index(order_key(item)))
            changes[name] = (
                {k: items[k] for k in ordered} if isinstance(items, Mapping) else ordered
            )
    if not changes:
        return system
    with system.imports():
        reordered = system.assuming(**changes)
    return reordered.with_learned(system.learned)
