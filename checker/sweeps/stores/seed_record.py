"""Records how many random runs a sweep plans, in its manifest `sweep.json`.

If fewer runs are stored than were planned, the sweep has not finished.

The version of Hypothesis is recorded too, because another version draws different runs from the
same seed. Those runs are still valid, so a mismatch only causes a warning.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping
from functools import cache
from importlib import metadata
from typing import Any

from roamcheck.checker.sweeps.seeds import MAX_SEEDS

LOG = logging.getLogger("roamcheck")
SEEDS = "seeds"  # the manifest's key for the number of seeds per configuration
HYPOTHESIS = "hypothesis"  # names a manifest key, a search strategy and the package


@cache
def hypothesis_version() -> str | None:
    try:
        return metadata.version(HYPOTHESIS)
    except metadata.PackageNotFoundError:
        return None


def seed_record(seeds: int, strategy: str) -> dict[str, Any]:
    if not seeds:
        return {}
    return {SEEDS: seeds, HYPOTHESIS: hypothesis_version() if strategy == HYPOTHESIS else None}


def warn_of_other_hypothesis(recorded: object, version: object, whose: str) -> None:
    if recorded and version and recorded != version:
        LOG.warning(
            f"warning: {whose} has Hypothesis {version}, but the sweep began with {recorded}, so a"
            f" seed may give another run; install hypothesis=={recorded}"
        )


def planned_seeds(manifest: Mapping[str, Any]) -> int | None:
    """Return the planned number of seeds per configuration, or None if it is not recorded."""
    seeds = manifest.get(SEEDS)
    return seeds if isinstance(seeds, int) else None


def stopped_note(manifest: Mapping[str, Any], runs: int, stored: int, configurations: int) -> str:
    """Return a note if `--seconds` ended the sweep before all requested runs, or else "".

    The time limit lowers the manifest's `seeds`, but `planned` still shows what was requested.
    `stored` also counts the seeds that ended in an error: they had their time, but are no runs.
    """
    planned = manifest.get("planned") or {}
    # Earlier releases have only `seed_stop`, which a resume with fewer seeds does not lower.
    seeds = planned.get(SEEDS, planned.get("seed_stop", 0) - manifest["asked"].get("seed", 0))
    requested = seeds * configurations
    if seeds <= (planned_seeds(manifest) or seeds) or stored >= requested:
        return ""
    if seeds == MAX_SEEDS:  # the default under `--seconds`, so probably not the user's choice
        return f"the time was up after {runs:,} of at most {requested:,} runs"
    return (
        f"the time was up after {runs:,} of the {requested:,} requested runs;"
        f" resume the sweep for the other {requested - runs:,}"
    )
