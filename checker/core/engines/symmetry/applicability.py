"""The searches and networks to which symmetry reduction does not apply."""

from __future__ import annotations

from collections.abc import Collection

from roamcheck.checker.core.support.options import EngineOptions
from roamcheck.checker.core.verdicts.verdict import LIVENESS_KINDS
from roamcheck.model.compiler.network_layout import NetworkLayout
from roamcheck.model.compiler.properties import declared_properties
from roamcheck.nodes.errors import RebuildModel


class SymmetryUnavailable(RebuildModel):
    """The search must start again without symmetry reduction. The argument says why."""


def option_obstacle(engine: str, options: EngineOptions) -> str | None:
    """Return why a search with these options does not use symmetry, or None."""
    if not options.reduce:
        return "reductions are turned off"
    if engine != "tabled":
        return f"--engine {engine} does not support it"
    if options.debug or options.checkpoint is not None:
        return f"--{'debug' if options.debug else 'checkpoint'} does not support it"
    return None


def require_applicable(layout: NetworkLayout, selected: Collection[str]) -> None:
    """Raise SymmetryUnavailable for liveness, or if a built-in step depends on name order.

    `selected` names the properties to check; empty means all.
    """
    net = layout.net
    if all(len(group) < 2 for group in net.symmetric):
        raise SymmetryUnavailable("no group has two nodes")
    for name, (kind, _) in declared_properties(net):
        if kind in LIVENESS_KINDS and (name in selected or not selected):
            raise SymmetryUnavailable(
                f"it is unsound for the liveness property {name}; select the others with --property"
            )
    # A renaming would change the order of events in this built-in step.
    if net.order == "any" and any(
        layout.has_handler(sender, "returned") for sender, _ in layout.breakable_links
    ):
        raise SymmetryUnavailable(
            'with order="any", a link that goes down returns its messages in sorted order'
        )
