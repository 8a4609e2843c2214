"""Tables that compare the repaired protocol with the published one, and with our `amended`."""

from .tables import Record, load_results, table

VARIANTS = {  # "protocol:readings" → column title
    "mft-pubsub-r:printed": "`mft-pubsub-r`",
    "mft-pubsub:printed": "pseudocode",
    "mft-pubsub:amended": "our `amended`",
}
FIGURES = {"figure-1a": "Figure 3", "figure-1b": "Figure 4"}
COST_TOLERANCE = 0.05  # mean message counts that differ by less count as equal


def family_table() -> str:
    """Sum the results of the scenario families by world and number of brokers."""
    results = load_results("families")
    groups: dict[str, list[Record]] = {}
    for result in results:
        assert not result["undecided"], f"{result['family']}: the table cannot show undecided rows"
        brokers, *_, world = result["family"].split("-")
        groups.setdefault(f"{world}, {brokers} brokers", []).append(result)

    def cell(group: list[Record], variant: str) -> str:
        checked = [row for row in group if f"{row['protocol']}:{row['readings']}" == variant]
        failing, scenarios = (sum(row[key] for row in checked) for key in ("failing", "scenarios"))
        return f"{failing:,} of {scenarios:,}" if checked else "not checked"

    rows = []
    for label, group in [*sorted(groups.items()), ("**total**", results)]:
        size = sum({row["family"]: row["members"] for row in group}.values())
        rows.append([label, f"{size:,}", *(cell(group, variant) for variant in VARIANTS)])
    return table(["families", "scenarios", *VARIANTS.values()], rows, 1)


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
    above_printed = above_amended = 0
    for result in terminating:
        repaired, printed, amended = (result[name].get("control-messages", 0) for name in VARIANTS)
        above_printed += repaired > printed + COST_TOLERANCE
        above_amended += repaired > amended + COST_TOLERANCE
    return (
        f"{table(['messages / items / bytes', *VARIANTS.values()], rows, 1)}\n\n"
        f"`mft-pubsub-r` sends more control messages than the pseudocode in {above_printed}"
        f" scenarios, and more than our `amended` in {above_amended}."
    )
