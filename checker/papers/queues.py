"""Decide whether a search may model acknowledged links as FIFO queues.

Frames and ACKs multiply a scenario's states by a hundred or more. `proofs/unbounded/lossy_link.py`
proves that the link layer is a FIFO queue under any number of losses, so what holds on queues holds
on frames. That proof is about one version of the layer's code, and about links that start empty.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache
from hashlib import sha256
from inspect import getsource
from types import CodeType, ModuleType
from typing import Any

from roamcheck.nodes.analysis.bytecode import nested_code
from roamcheck.spec import pubsub, state
from roamcheck.spec.protocols import KNOWN_PROTOCOLS
from roamcheck.spec.pubsub import BrokerNode, Party
from roamcheck.spec.repaired import frames
from roamcheck.spec.state import Line

from .config import ScenarioConfig
from .coverage.substitution import assignment_problem
lazy from .variants.variant import Variant

# The `layer_digest` of the proved code. After editing the layer, renew it once `prove` passes.
PROVED_LAYER = "65a045198327cfc2"
FRAME_FUNCTIONS = ("send", "receive", "apply_ack")
LINE_METHODS = ("line", "with_line", "all_lines", "with_lines", "unreceived_by")


def why_not_queues(
    config: ScenarioConfig,
    mutant: str | None = None,
    algorithms: Mapping[str, ModuleType] | None = None,
) -> str | None:
    """Return why the frames must be searched, or None if `config.as_queues` may be set.

    `algorithms` are instrumented copies of the protocol's modules.
    """
    readings = config.readings
    if readings.acknowledged_links == "off":
        return "the links are not acknowledged"
    if readings.custody == "on":
        return "custody changes what a link hands back"
    if config.scenario.overlay is not None:
        return "heartbeats may close a link with frames in flight"
    if readings.losses_left != "spent":
        return "the reading losses-left counts the losses"
    if config.start:
        return "a given first state may hold any frames"
    if mutant or readings.removed:
        return "a mutant may change the link layer"
    # A variant's other uses of the layer are observed while it runs (`model/papers/sealed.py`).
    if config.variant is not None and replaces_layer(config.variant):
        return "the variant replaces a function of the link layer"
    # No value can observe `s.link_end is FRESH`. This test only adds to the observation.
    if config.variant and "link_end" in config.variant.link().guards.shared.traits.names:
        return "the variant names the link layer's field `link_end`"
    if assignment_problem() or layer_digest() != PROVED_LAYER or has_other_frames(algorithms or {}):
        return "the code differs from the code that was proved"
    return None


def replaces_layer(variant: Variant) -> bool:
    """Return whether a variant has its own version of a function that only frames would call."""
    own = variant.definition.broker
    base = KNOWN_PROTOCOLS[variant.base].broker
    overrides = any(getattr(own, name) is not getattr(base, name) for name in LINE_METHODS)
    return overrides or any(module == "frames" for module, _ in variant.replacements)


def layer_digest() -> str | None:
    """Return a hash of the source of the link layer as it runs now, or None if it is patched."""
    functions = [getattr(frames, name) for name in FRAME_FUNCTIONS]
    functions += [Line.frames, Party.answer, Party.receive, Party.timeout, BrokerNode.link_down]
    codes = [getattr(each, "__code__", None) for each in functions]
    return source_digest(*codes) if all(codes) else None


@cache
def source_digest(*codes: CodeType) -> str | None:
    """Return a hash of `frames.py` and the source of `codes`, or None if any is patched in."""
    try:
        # Patched code may name the original file, so compare it with what that file compiles to.
        loaders: list[Any] = [
            module.__spec__ and module.__spec__.loader for module in (frames, pubsub, state)
        ]
        compiled = {code for each in loaders for code in nested_code(each.get_code(None))}
        sources = [getsource(frames), *map(getsource, codes)]
    except AttributeError, OSError:  # an installation without sources
        return None
    digest = sha256("".join(sources).encode()).hexdigest()[:16]
    return digest if compiled.issuperset(codes) else None


def has_other_frames(algorithms: Mapping[str, ModuleType]) -> bool:
    """Return whether `algorithms` has a copy of `frames.py` whose code differs."""
    copy = algorithms.get("frames", frames)
    return any(
        getattr(getattr(copy, name), "__code__", None) != getattr(frames, name).__code__
        for name in FRAME_FUNCTIONS
    )
