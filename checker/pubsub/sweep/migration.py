"""SQL views that present the sweep tables of every release with the current columns.

Release e5db5db wrote `bounce` but no `world`; c5a61bd wrote `world` but no `bounce`. A missing
column is read as null and derived here, in SQL that both Spark and SQLite understand.
"""

from __future__ import annotations

import json
from collections.abc import Iterator

from roamcheck.model.scenario import ASSUMPTIONS, WORLDS, Assumptions
from roamcheck.model.scenario.data import BROKERS_APART

from .folder import EXPLORE, SweepFolder
from .tables import JOBS, VIOLATIONS, queried_columns, read_parquet


def view_queries(folder: SweepFolder) -> Iterator[tuple[str, str]]:
    """Yield the name and query of `jobs` and `violations`, as views over `stored_NAME`."""
    derived = {"bounce": _bounce_sql(), "world": _world_sql(folder)}
    for table, schema in (("jobs", JOBS), ("violations", VIOLATIONS)):
        columns = (
            f"coalesce({name}, {derived[name]}) AS {name}" if name in derived else name
            for name in queried_columns(schema)
        )
        yield table, f"SELECT {', '.join(columns)} FROM stored_{table}"


def _bounce_sql() -> str:
    """Return SQL that derives a missing `bounce` column (when undelivered messages return to their
    sender) from `world`, the description of the network assumptions.
    """
    patterns = {f"%bounce = {value}%": value for value in ASSUMPTIONS["bounce"]}
    patterns |= {f"{world}%": values["bounce"] for world, values in WORLDS.items()}
    cases = (f"WHEN world LIKE '{pattern}' THEN '{value}'" for pattern, value in patterns.items())
    return f"CASE {' '.join(cases)} END"


def _world_sql(folder: SweepFolder) -> str:
    """Return SQL that derives `world`, the description of the network assumptions, for rows written
    before that column existed.
    """
    numbers = ", ".join(map(str, _legacy_apart_jobs(folder)))
    conditions = {BROKERS_APART: f"number IN ({numbers or -1})", "together": "TRUE"}
    cases = (
        f"WHEN {condition} AND bounce = '{bounce}'"
        f" THEN '{Assumptions(world='ideal', notice=notice, bounce=bounce).world_text()}'"
        for notice, condition in conditions.items()
        for bounce in ASSUMPTIONS["bounce"]
    )
    return f"CASE {' '.join(cases)} END"


def _legacy_apart_jobs(folder: SweepFolder) -> list[int]:
    """Return the numbers of the jobs, in a sweep of the old release e5db5db, in which a link's ends
    notice its failure separately (`notice = apart`). Only the plan file records this.
    """
    manifest, plan = folder.manifest(), folder.path / "plan" / f"{EXPLORE}.parquet"
    if manifest is None or "worlds" in manifest["asked"] or not plan.exists():
        return []
    return [
        int(row["number"])
        for row in read_parquet(plan, ["number", "asked"])
        if row["asked"] is not None
        and json.loads(row["asked"])["scenario"].get("assume", {}).get("notice") == "apart"
    ]
