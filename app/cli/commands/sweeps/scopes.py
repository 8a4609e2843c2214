"""Print the results of the `sweep` command for scopes."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from roamcheck.app.cli.terminal import report
from roamcheck.checker.stored.sweeps.names import with_shown_names
from roamcheck.checker.sweeps.plans.sweep import SweepPlan
from roamcheck.checker.sweeps.report.summaries.verdict import SweepVerdict
from roamcheck.checker.sweeps.report.summary import scope_summary
from roamcheck.checker.sweeps.stores.store import Store

from .tables import print_scope_report


def print_scopes(
    plan: SweepPlan,
    store: Store,
    verdict: SweepVerdict,
    total: dict[str, Any],
    seconds: float,
    lines: report.JsonLines,
) -> None:
    """Print all stored results. `total` has the JSON keys "out", "questions" and "complete"."""
    summary = scope_summary(store, dict(plan.asked))
    out = total["out"]
    folder = store.location if out.startswith("file:") else out
    for cause in summary.causes:
        for key, suffix in ("scenario_file", ".toml"), ("trace", ".jsonl"):
            path = store.finding_path(cause["scenario"] + suffix)
            cause[key] = path and str(Path(folder, path))
    results = {name: summary[name] for name in ("result", "scopes", "causes", "errors")}
    lines.add({**results, **verdict.to_json(), **total, "seconds": round(seconds, 3)})
    lines.close()
    if not lines.quiet:
        print_scope_report(with_shown_names(summary, plan.asked))
    for row in summary.errors:
        report.warn(f"error: {row['label']}: {row['error']}")
