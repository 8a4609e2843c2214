"""Short descriptions of a scenario's readings and assumptions."""

from __future__ import annotations

from roamcheck.checker.pubsub.config import ScenarioConfig
from roamcheck.spec.protocols import KNOWN_PROTOCOLS, OVERLAY
from roamcheck.spec.readings import NAMED_SETS, PRINTED, named_set


def readings_label(config: ScenarioConfig) -> str:
    """Return the name of the preset that equals the configuration's readings (interpretations of
    ambiguous pseudocode), or "mixed" if none does.
    """
    # The choices that the protocol's own paper fixes override every preset.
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
    assume = config.assume
    free = config.scenario.free
    radio: str = assume.radio
    if radio != "reliable":
        # An unreliable radio shows its budget of losses, and the kinds of message if restricted.
        kinds = f", {' '.join(assume.lossy)}" if assume.lossy else ""
        radio += f"({free.losses}{kinds})"
    brokers = f"in-flight={assume.in_flight}, client-links={assume.client_links}, radio={radio}"
    if free.repeats:
        brokers += f", repeats={free.repeats}"
    overlay = config.scenario.overlay
    if overlay is None:
        return brokers
    budgets = {"lost": overlay.lost, "late": overlay.late}
    faults = "".join(f", {name}={count}" for name, count in budgets.items() if count)
    # `misses` is the number of missed rounds that a broker tolerates. The words after the numbers
    # name fixed assumptions of the heartbeat model.
    heartbeats = f"heartbeats: misses={overlay.misses}{faults}, flood, timeout"
    return heartbeats if config.protocol == OVERLAY else f"{heartbeats}, exchange; {brokers}"
