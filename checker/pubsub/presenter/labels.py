"""Short descriptions of a scenario's readings and assumptions."""

from __future__ import annotations

from roamcheck.checker.pubsub.config import ScenarioConfig
from roamcheck.spec.protocols import KNOWN_PROTOCOLS, OVERLAY
from roamcheck.spec.readings import NAMED_SETS, PRINTED, named_set


def readings_label(question: ScenarioConfig) -> str:
    """Return the name of the set of readings in force, or "mixed"."""
    printed = KNOWN_PROTOCOLS[question.protocol].printed()
    has_overlay = question.scenario.overlay is not None
    sets = {name: named_set(name, has_overlay).with_values(printed) for name in NAMED_SETS}
    return next((name for name, values in sets.items() if values == question.readings), "mixed")


def readings_text(question: ScenarioConfig) -> str:
    """The readings in force: the name of the set, and what differs from the printed values."""
    label = readings_label(question)
    if label != "mixed":
        return label
    printed = PRINTED.with_values(KNOWN_PROTOCOLS[question.protocol].printed()).as_dict(
        by_messages=True
    )
    return "printed but " + ", ".join(
        f"{name}={value}"
        for name, value in question.reading_values(include_unused=True).items()
        if printed[name] != value
    )


def assumptions_text(question: ScenarioConfig) -> str:
    """The assumptions in force."""
    return f"world {question.assume.world_text()}; {network_text(question)}"


def network_text(question: ScenarioConfig) -> str:
    """The assumptions that no world decides."""
    assume, losses = question.assume, question.scenario.free.losses
    radio = (
        assume.radio
        if assume.radio == "reliable"
        else f"{assume.radio}({losses}{', ' + ' '.join(assume.lossy) if assume.lossy else ''})"
    )
    repeats = (
        f", repeats={question.scenario.free.repeats}" if question.scenario.free.repeats else ""
    )
    brokers = (
        f"in-flight={assume.in_flight}, client-links={assume.client_links}, radio={radio}{repeats}"
    )
    overlay = question.scenario.overlay
    if overlay is None:
        return brokers
    alone = question.protocol == OVERLAY
    budgets = {"lost": overlay.lost, "late": overlay.late}
    heartbeats = ", ".join(
        [
            f"misses={overlay.misses}",
            *(f"{name}={count}" for name, count in budgets.items() if count),
            "flood, timeout" + ", exchange" * (not alone),
        ]
    )
    return f"heartbeats: {heartbeats}" + f"; {brokers}" * (not alone)
