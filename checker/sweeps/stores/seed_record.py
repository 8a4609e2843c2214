"""What a manifest records about a sweep's seeds, beside the inputs that `--resume` must match.

Their number tells a killed sweep from a finished one. The version of Hypothesis matters because
another draws other plans from the same seed. Each run is still real, so a mismatch only warns.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping
from functools import cache
from importlib import metadata
from typing import Any

from roamcheck.checker.sweeps.seeds import MAX_SEEDS

LOG = logging.getLogger("roamcheck")
SEEDS = "seeds"  # for each configuration
HYPOTHESIS = "hypothesis"  # the key, the strategy and the package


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
    """Return None for a sweep without the record."""
    seeds = manifest.get(SEEDS)
    return seeds if isinstance(seeds, int) else None


def stopped_note(manifest: Mapping[str, Any], runs: int, configurations: int) -> str:
    """Say how many of the requested runs were made, if `--seconds` has ended a hunt or measurement.

    The time limit lowers the manifest's `seeds`, but `seed_stop` still has the end of the request.
    """
    seeds = (manifest.get("planned") or {}).get("seed_stop", 0) - manifest["asked"].get("seed", 0)
    requested = seeds * configurations
    if seeds <= (planned_seeds(manifest) or seeds) or runs >= requested:
        return ""
    if seeds == MAX_SEEDS:  # the default under `--seconds`, which nobody need have requested
        return f"the time was up after {runs:,} of at most {requested:,} runs"
    return (
        f"the time was up after {runs:,} of the {requested:,} requested runs;"
        f" resume the sweep for the other {requested - runs:,}"
    )
