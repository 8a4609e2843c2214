"""List the shrunk seeds of a hunt's cause besides its example, since they may show other bugs.

The page has their steps as text, which is much smaller than a chart.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from roamcheck.checker.support.html import escape
from roamcheck.checker.support.text import plural
from roamcheck.checker.sweeps.plans.hunts.results import trace_file
from roamcheck.checker.sweeps.plans.hunts.workloads import varied, workload_words
from roamcheck.checker.sweeps.report.wording.overview import Row
from roamcheck.checker.sweeps.schema import JobRow
from roamcheck.checker.sweeps.stores.local_store import FINDINGS

from .causes import Traces, replay_hint

MAX_LISTED = 5  # for each cause


@dataclass
class OtherSeeds:
    location: str  # of the sweep
    hunts: Sequence[Row]  # by the number of the configuration
    findings: Sequence[JobRow]

    def render(self, cause: Row, traces: Traces) -> tuple[str, str]:
        """Return the HTML of a sentence with a link to each other seed, and of the seeds' steps."""
        rows = [row for row in self.findings if self.is_other_example(row, cause)]
        if cause["suspected"] or not rows:
            return "", ""
        links = []
        listings = []
        for row in rows[:MAX_LISTED]:
            violation = row["traces"][0]
            name = escape(self.name(row))
            anchor = escape(f"seed-{row['job']}")
            links.append(f'<a href="#{anchor}">{name}</a>')
            steps = f"<pre>{escape(row['scenario_text'] or '')}</pre>"  # a mutant has no trace
            if violation["trace"]:
                steps = traces.listing(cause, violation["trace"])
            path = Path(self.location, FINDINGS, trace_file(row, violation["property"]))
            command = replay_hint({**cause, "trace": str(path)}) if path.exists() else ""
            body = f'<div id="{anchor}" class="linked">{steps}{command}</div>'
            listings.append(f'<details class="other"><summary>{name}</summary>{body}</details>')
        if rows[MAX_LISTED:]:
            links.append(f"and {len(rows) - MAX_LISTED:,} more, which --json lists")
        return f" One cause can cover several bugs, so see {', '.join(links)}.", "".join(listings)

    def name(self, row: JobRow) -> str:
        """Return a seed and its shrunk size: "seed 4 of brokers=6 (2 brokers, 9 steps)"."""
        cell = " ".join(workload_words(self.hunts[row["number"]], varied(self.hunts)))
        seed = f"seed {row['shrunk_seed']}" + (f" of {cell}" if cell else "")
        size = plural(row["nodes"], "node") if row["nodes"] else plural(row["brokers"], "broker")
        return f"{seed} ({size}, {plural(row['traces'][0]['length'], 'step')})"

    def is_other_example(self, row: JobRow, cause: Row) -> bool:
        is_same_model = self.hunts[row["number"]]["curve"] == self.hunts[cause["number"]]["curve"]
        # A stored row lacks its blame if only the report has checked the base.
        is_same_cause = row["cause_key"] == cause["cause"] and row["blame"] in (
            None,
            cause["blame"],
        )
        is_other = bool(row["traces"]) and row["scenario"] != cause["scenario"]
        return is_same_model and is_same_cause and is_other
