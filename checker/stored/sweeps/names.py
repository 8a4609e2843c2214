"""Show the built-in property `terminates` under its current name in reports.

Stored results use an older name for it. But that name could also belong to a user's own property,
and a report does not load the model to find out. So the sweep's manifest (its file of settings)
records which stored name means `terminates`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any, cast

from roamcheck.checker.counterexamples.wording.display import HasStoredNames
from roamcheck.model.network import TERMINATES
from roamcheck.nodes.errors import ModelError

STORED_NAME = "stored name of terminates"  # a key of the manifest's "asked"
# The keys of a record under which property names occur, as values or as nested keys.
NAME_KEYS: tuple[str, ...] = ("property", "properties", "conjunct", "judged_runs", "verdicts")
NAME_KEYS += ("never_judged", "not_violated", "rates", "untested_runs")


def name_inputs(systems: Iterable[HasStoredNames]) -> dict[str, str]:
    """Return the manifest entry that records the older name of `terminates`.

    Return {} unless all `systems` store the property under the same older name.
    """
    with suppress(ModelError):  # the model's job reports it
        names = {system.stored_name(TERMINATES) for system in systems}
        if len(names) == 1 and TERMINATES not in names:
            return {STORED_NAME: names.pop()}
    return {}


def shown_name(name: str, asked: Mapping[str, Any]) -> str:
    return TERMINATES if name == asked.get(STORED_NAME) else name


def with_shown_names[T](record: T, asked: Mapping[str, Any]) -> T:
    """Return a summary or a result with its properties renamed. The original stays as it is."""

    def renamed(value: Any, has_names: bool) -> Any:
        if isinstance(value, list):
            return [renamed(each, has_names) for each in value]
        if not isinstance(value, dict):
            return shown_name(value, asked) if has_names and isinstance(value, str) else value
        row = {renamed(k, has_names): renamed(each, k in NAME_KEYS) for k, each in value.items()}
        if (stored := value.get("property")) == asked[STORED_NAME]:
            row["stored_property"] = stored  # the trace file is named after this
            if row.get("text"):  # the description of a failure's cause
                row["text"] = row["text"].replace(stored, TERMINATES, 1)
        return type(value)(row)

    return cast(T, renamed(record, False)) if STORED_NAME in asked else record
