"""Carries the states of class nodes, and their messages, between processes as frozen forms."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any, NoReturn

from roamcheck.model.classes.lowering import Lowering
from roamcheck.model.classes.merging import MergedSnapshot
from roamcheck.model.classes.packets import FrozenPacket
from roamcheck.model.classes.table import LocalState
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.values.forms import OPAQUE, UnsupportedState, referenced_names, subterms
from roamcheck.nodes.values.snapshot import Digested
from roamcheck.nodes.values.text import path_to, short_name
from roamcheck.nodes.values.thawing import thaw

from .codec import ValueCodec


class SnapshotCodec(ValueCodec):
    """Also serializes snapshots and packets. The receiver verifies their digests."""

    def __init__(self, lowering: Lowering, modules: Collection[str]) -> None:
        super().__init__(lowering.nodes.network, modules)
        self.nodes, self.merger = lowering.nodes, lowering.merger
        self.references = self.nodes.references
        self.portable: set[str] = set()  # the digests that `require_portable` has accepted

    def encode(self, value: Any, is_node: bool = False) -> Any:
        if not isinstance(value, MergedSnapshot | FrozenPacket):
            return super().encode(value, is_node)
        if value.digest not in self.portable:
            self.require_portable(value)
            self.portable.add(value.digest)
        if isinstance(value, FrozenPacket):
            return {"digest": value.digest, "form": to_json(value.form)}
        (state,) = value.variants  # a distributed search does not merge dict orders
        node = [value.name, self.encode(state.timers)]
        return {"digest": value.digest, "form": to_json(state.form), "node": node}

    def decode(self, data: Any) -> Any:
        if not isinstance(data, dict) or "digest" not in data:
            return super().decode(data)
        value: Digested | None
        if "node" not in data:
            value = FrozenPacket(from_json(data["form"]), self.references)
        else:
            value = self.merger.by_digest.get(data["digest"]) or self.new_snapshot(data)
        if value is None or value.digest != data["digest"]:
            raise ValueError("a node or message differs from the one that was stored")
        return value

    def new_snapshot(self, data: dict[str, Any]) -> MergedSnapshot | None:
        """Intern a local state under the constructor arguments that reproduce its digest."""
        name, timers = data["node"][0], self.decode(data["node"][1])
        node = thaw(from_json(data["form"]), self.references)
        for initial in self.nodes.initial_states:
            if name in initial and type(node) is initial[name].definition.kind:
                state = self.nodes.table.intern(initial[name].definition, node, timers, None)
                if state.digest == data["digest"]:
                    return self.merger.snapshot(state)
        return None

    def require_portable(self, value: MergedSnapshot | FrozenPacket) -> None:
        """Raise ModelError unless another process can rebuild the value."""
        if isinstance(value, FrozenPacket):
            subject, form = "a message", value.form
        else:
            subject, form = f"node {value.name} ({value.kind.__name__})", value.variants[0].form
            if reason := self.why_not_thawable(value.variants[0]):
                refuse(subject, reason)
        if names := referenced_names(form) & self.references.local_names:
            refuse(subject, f"it holds {short_name(min(names))}, which they cannot look up by name")

    def why_not_thawable(self, state: LocalState) -> str | None:
        if state.definition.kind.ignore:
            return "the attributes in `ignore` are not stored"
        for term in subterms(state.form):
            if term[0] == OPAQUE:
                path = state.definition.name + path_to(term, state.form, self.references)
                return f"{path} is a {short_name(term[1])}"
        try:
            thaw(state.form, self.references)
        except UnsupportedState as error:
            return f"it holds {error}"
        return None if state.is_thawable else "it holds an object that cannot be copied exactly"


def refuse(subject: str, reason: str) -> NoReturn:
    raise ModelError(f"{subject} cannot be sent to Spark executors: {reason}; use --engine tabled")


def to_json(term: Any) -> Any:
    if type(term) is tuple:
        return [*map(to_json, term)]
    return {"hex": term.hex()} if type(term) is bytes else term


def from_json(data: Any) -> Any:
    if type(data) is list:
        return tuple(map(from_json, data))
    return bytes.fromhex(data["hex"]) if type(data) is dict else data
