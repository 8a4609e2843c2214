"""Load stored benchmark results and format Markdown tables."""

import json
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

ROOT = Path(__file__).parents[2]
Record = dict[str, Any]  # a JSON object


def load_results(name: str) -> Any:
    """Return the contents of benchmarks/results/NAME.json."""
    return json.loads((ROOT / "benchmarks/results" / f"{name}.json").read_text(encoding="utf-8"))


def table(header: Sequence[str], rows: Iterable[Sequence[object]], left: int | None = None) -> str:
    """Return a Markdown table. Columns after the first `left` are right-aligned."""
    ruler = ["---" if left is None or column < left else "--:" for column in range(len(header))]
    return "\n".join(f"| {' | '.join(map(str, row))} |" for row in (header, ruler, *rows))


def code(names: Iterable[str]) -> list[str]:
    """Format each name as inline code."""
    return [f"`{name}`" for name in names]
