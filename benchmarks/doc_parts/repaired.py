"""The table of the messages that the repair and the pseudocode send."""

from .tables import Record, load_results, table

VARIANTS = {  # "protocol:readings" → column title
    "mft-pubsub-r:printed": "`mft-pubsub-r`",
    "mft-pubsub:printed": "pseudocode",
}
FIGURES = {"figure-1a": "Figure 3", "figure-1b": "Figure 4"}
COST_TOLERANCE = 0.05  # mean message counts that differ by less count as equal


def cost_table() -> str:
    """Return the message costs of Figures 3 and 4, and their sum over terminating scenarios."""
    scenarios = load_results("costs")["scenarios"]

    def cells(results: list[Record], kind: str) -> list[str]:
        return [
            " / ".join(
                f"{sum(result[variant].get(f'{kind}-{unit}', 0) for result in results):,.0f}"
                for unit in ("messages", "items", "bytes")
            )
            for variant in VARIANTS
        ]

    terminating = [
        result
        for name, result in scenarios.items()
        if name not in FIGURES and not any(costs.get("cut-off") for costs in result.values())
    ]
    rows = [[figure, *cells([scenarios[name]], "control")] for name, figure in FIGURES.items()]
    for kind in ("control", "events"):
        rows.append([f"{len(terminating)} scenarios: {kind}", *cells(terminating, kind)])
    costlier = 0
    for result in terminating:
        repaired, printed = (result[name].get("control-messages", 0) for name in VARIANTS)
        costlier += repaired > printed + COST_TOLERANCE
    return (
        f"{table(['messages / items / bytes', *VARIANTS.values()], rows, 1)}\n\n"
        f"The repair sends more control messages than the pseudocode in {costlier} scenarios."
    )
