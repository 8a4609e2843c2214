"""Format the comparison of two protocols' traffic as sentences and table rows.

The protocols are a variant and its base. `compare` and the report of a sweep both use this
module.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from roamcheck.checker.families.sizes import counted
from roamcheck.checker.support.text import plural

from .costs import UNITS

Record = Mapping[str, Any]  # the result of `summarize_costs`, or a part of it
COLUMNS = ("pairs", "base", "variant", "change")
DROPOUTS = {
    "base_fails": "the base fails first",
    "variant_fails": "the variant fails first",
    "both_fail": "both fail at the same move",
    "other_moves": "the variant cannot make one of the moves",
    "step_limit": "a run reaches the limit on steps",
}
METHOD = (
    "In a pair, both protocols make the same moves on the same network, each move once the network"
    " is quiescent. So races and losses are not measured. A message counts once for each link that"
    " it crosses, with its size in the radio simulation. ± gives a 95% interval."
)


class CostRow(NamedTuple):
    name: str
    pairs: str
    estimate: Record | None  # None if every pair of runs was left out

    def cells(self) -> list[str]:
        if self.estimate is None:
            return [self.name, self.pairs, "", "", ""]
        means = (f"{self.estimate[side]:,.1f}" for side in ("base", "variant"))
        return [self.name, self.pairs, *means, change_text(self.estimate)]


def cost_rows(costs: Record, unit: str) -> Iterator[CostRow]:
    """Yield the table's rows for `unit`, which is "messages" or "bytes".

    The total comes first, then each range of network sizes, and then each kind of message.
    """

    def group(name: str, part: Record) -> CostRow:
        return CostRow(name, f"{part['pairs']:,} of {part['seeds']:,}", part[unit])

    yield group("all", costs)
    if len(costs["sizes"]) > 1:
        for band in costs["sizes"]:
            least, most = band["brokers"]
            yield group(counted(range(least, most + 1), "broker"), band)
    for part in costs["kinds"]:
        yield CostRow(part["kind"], "", part[unit])


def change_text(estimate: Record) -> str:
    """Return a text such as "+5.7% ± 1.1%"."""
    if not estimate["differing_pairs"]:
        return "exactly 0.0%"
    if estimate["change"] is None:
        return with_margin(estimate["difference"], estimate["difference_margin"], "f") + " (new)"
    return with_margin(estimate["change"], estimate["change_margin"], "%")


def with_margin(value: float, margin: float | None, form: str) -> str:
    if margin is None:
        return f"{value:+,.1{form}} ± ?"
    # Show a second decimal if a small change would otherwise be printed as 0.0.
    digits = 2 if f"{max(abs(value), margin):.1{form}}".startswith("0.0") else 1
    return f"{value:+,.{digits}{form}} ± {margin:,.{digits}{form}}"


def cost_sentence(costs: Record, variant: str, base: str) -> str:
    if not costs["pairs"]:
        return f"No pair of runs is left to compare the costs of {variant} and {base}."
    where = f"In {plural(costs['pairs'], 'pair')} of runs made only to compare costs"
    if costs["dropped"]:
        where += f" (leaving out {costs['seeds'] - costs['pairs']:,} where a run failed or stopped)"
    if not any(costs[unit]["differing_pairs"] for unit in UNITS):
        return f"{where}, {variant} sends exactly as many messages and bytes as {base}."
    changes = (
        f"{change_text(costs[unit])} {unit}"
        if costs[unit]["differing_pairs"]
        else f"exactly as many {unit}"
        for unit in UNITS
    )
    return f"{where}, {variant} sends {' and '.join(changes)}, against {base}."


def dropout_sentence(costs: Record) -> str:
    if not costs["dropped"]:
        return "No pair dropped out."
    reasons = (f"{DROPOUTS[name]} in {count:,}" for name, count in costs["dropped"].items())
    sentence = (
        f"{costs['seeds'] - costs['pairs']:,} of {plural(costs['seeds'], 'pair')} dropped out:"
        f" {'; '.join(reasons)}."
    )
    if not costs["pairs"]:
        return sentence
    return f"{sentence} The figures describe only the others, which may not be typical."
