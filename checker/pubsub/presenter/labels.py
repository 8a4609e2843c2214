"""Short descriptions of a scenario's readings and assumptions."""

from __future__ import annotations

from roamcheck.checker.pubsub.config import ScenarioConfig
from roamcheck.spec.protocols import KNOWN_PROTOCOLS, OVERLAY
from roamcheck.spec.readings import NAMED_SETS, PRINTED, named_set


def readings_label(config: ScenarioConfig) -> str:
    """Return the name of the preset that equals the configuration's readings (interpretations of
    ambiguous pseudocode), or "mixed" if none does.
    """
    printed = KNOWN_PROTOCOLS[config.protocol].printed()
    has_overlay = config.scenario.overlay is not None
    sets = {name: named_set(name, has_overlay).with_values(printed) for name in NAMED_SETS}
    return next((name for name, values in sets.items() if values == config.readings), "mixed")


def readings_text(config: ScenarioConfig) -> str:
    """Describe the readings (interpretations of ambiguous pseudocode): their preset's name, or how
    they differ from the paper as printed.
    """
    label = readings_label(config)
    if label != "mixed":
        return label
    printed = PRINTED.with_values(KNOWN_PROTOCOLS[config.protocol].printed()).as_dict(
        by_messages=True
    )
    return "printed but " + ", ".join(
        f"{name}={value}"
        for name, value in config.reading_values(include_unused=True).items()
        if printed[name] != value
    )


def assumptions_text(config: ScenarioConfig) -> str:
    """Return the network assumptions in one line, starting with their preset (the world)."""
    return f"world {config.assume.world_text()}; {network_text(config)}"


def network_text(config: ScenarioConfig) -> str:
    """Return the assumptions about links, radio and heartbeats, without the world."""
    assume, losses = config.assume, config.scenario.free.losses
    radio = (
        assume.radio
        if assume.radio == "reliable"
        else f"{assume.radio}({losses}{', ' + ' '.join(assume.lossy) if assume.lossy else ''})"
    )
    repeats = f", repeats={config.scenario.free.repeats}" if config.scenario.free.repeats else ""
    brokers = (
        f"in-flight={assume.in_flight}, client-links={assume.client_links}, radio={radio}{repeats}"
    )
    overlay = config.scenario.overlay
    if overlay is None:
        return brokers
    is_overlay_only = config.protocol == OVERLAY
    budgets = {"lost": overlay.lost, "late": overlay.late}
    heartbeats = ", ".join(
        [
            f"misses={overlay.misses}",
            *(f"{name}={count}" for name, count in budgets.items() if count),
            "flood, timeout" + ", exchange" * (not is_overlay_only),
        ]
    )
    return f"heartbeats: {heartbeats}" + f"; {brokers}" * (not is_overlay_only)
