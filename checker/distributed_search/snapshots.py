"""Serialize a user's mutable nodes and messages, to send them between Spark processes.

The search already keeps a frozen copy of each mutable object, made of nested tuples. This copy, the
object's *form*, is sent as it is. The receiver rebuilds the object from it, and verifies the result
against a digest.

Immutable values are left to `codec.py`, which encodes them as terms.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import NoReturn

from roamcheck.model.classes.lowering import Lowering
from roamcheck.model.classes.merging import MergedSnapshot
from roamcheck.model.classes.packets import FrozenPacket
from roamcheck.model.classes.table import LocalState
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.objects.forms import OPAQUE, Term, UnsupportedState, referenced_names, subterms
from roamcheck.nodes.objects.text import path_to, short_name
from roamcheck.nodes.objects.thawing import thaw
from roamcheck.nodes.snapshot import Digested

from .codec import ValueCodec, ValueThawer


class SnapshotCodec(ValueCodec):
    """A `ValueCodec` that also serializes frozen nodes (snapshots) and messages (packets)."""

    def __init__(self, lowering: Lowering, modules: Collection[str]) -> None:
        """Prepare to send the values of one network of mutable nodes.

        `lowering` holds the tables that freeze the nodes into snapshots. `modules` names the
        modules that may be imported to find a class.
        """
        super().__init__(lowering.nodes.network, modules)
        self.nodes = lowering.nodes
        self.merger = lowering.merger
        self.references = self.nodes.references
        self.portable: set[str] = set()  # the digests that `require_portable` has accepted

    def digested_content(self, value: Digested) -> Term:
        """Return the tuple to send for a frozen message or node.

        It holds the value's form and, for a node, the term that encodes its name and timers.
        """
        assert isinstance(value, MergedSnapshot | FrozenPacket)
        if value.digest not in self.portable:
            self.require_portable(value)
            self.portable.add(value.digest)
        if isinstance(value, FrozenPacket):
            return (value.form,)
        # A snapshot holds exactly one node state here. Spark does not merge states that differ only
        # in the order of a dict.
        (state,) = value.variants
        return state.form, self.term((value.name, state.timers))

    def rebuild_digested(self, digest: str, content: Term) -> Digested:
        """Rebuild a message or node. Raises ValueError unless it has the given `digest`.

        `content` is (frozen form,) for a message, and (frozen form, name and timers) for a node.
        """
        value: Digested | None
        if len(content) == 1:
            value = FrozenPacket(content[0], self.references)
        else:
            value = self.merger.by_digest.get(digest) or self.new_snapshot(digest, content)
        if value is None or value.digest != digest:
            raise ValueError("a node or message differs from the one that was stored")
        return value

    def new_snapshot(self, digest: str, content: Term) -> MergedSnapshot | None:
        """Rebuild and register the snapshot of a node. Return None if it cannot match `digest`.

        `content` is (frozen form of the node, its encoded name and timers). The digest also depends
        on the node's constructor arguments, which are not sent. So the arguments that the node has
        in each initial state are tried in turn.
        """
        form, name_and_timers = content
        name, timers = ValueThawer(name_and_timers, self).run()
        node = thaw(form, self.references)
        definitions = [each[name].definition for each in self.nodes.initial_states if name in each]
        # If no definition has the node's class, the node has changed its class. Then try them all.
        for definition in [d for d in definitions if d.kind is type(node)] or definitions:
            # Pass None for the handler call that led here, since it ran in another process.
            state = self.nodes.table.intern(definition, node, timers, None)
            if state.digest == digest:
                return self.merger.snapshot(state)
        return None

    def require_portable(self, value: MergedSnapshot | FrozenPacket) -> None:
        """Raise ModelError unless another process can rebuild the value."""
        if isinstance(value, FrozenPacket):
            subject = "a message"
            form = value.form
        else:
            subject = f"node {value.name} ({value.kind.__name__})"
            form = value.variants[0].form
            if reason := self.why_not_thawable(value.variants[0]):
                refuse(subject, reason)
        # The form refers to classes and functions by name. Local names mean nothing elsewhere.
        if names := referenced_names(form) & self.references.local_names:
            refuse(subject, f"it holds {short_name(min(names))}, which they cannot look up by name")

    def why_not_thawable(self, state: LocalState) -> str | None:
        """Return why a node cannot be rebuilt from its frozen form, or None if it can."""
        # A node class lists in `ignore` the attributes that are not part of its state.
        if state.definition.kind.ignore:
            return "the attributes in `ignore` are not stored"
        for term in subterms(state.form):
            # An object that cannot be copied has the term (OPAQUE, name of its class, ...).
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
