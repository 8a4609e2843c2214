"""Regenerate the transcripts and tables in README.md, ARCHITECTURE.md and docs/.

    python benchmarks/update_docs.py                 # rewrite them
    python benchmarks/update_docs.py --check         # exit 1 if any is stale
    python benchmarks/update_docs.py --only speed    # only the parts that start with this prefix

A part stands between `<!-- generated: KIND ARGUMENTS -->` and `<!-- end -->`. `GENERATORS` maps
each kind to a function that takes the arguments and returns Markdown. No benchmark is run:
measurements are read from benchmarks/results/.
"""

import argparse
import re
import shlex
import sys
from collections.abc import Callable
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parent.parent / "tests"))

from doc_parts import (
    accuracy,
    asyncio_tutorial,
    definitions,
    evaluation,
    limits,
    odds,
    reference,
    repaired,
    signatures,
    sizes,
    speed,
    transcripts,
    verdicts,
)
from doc_parts.tables import ROOT

from support.sources import files_in

PAGES = [ROOT / "README.md", ROOT / "ARCHITECTURE.md", *files_in(ROOT / "docs", "**/*.md")]
PART = re.compile(r"<!-- generated: (.*?) -->\n.*?<!-- end -->", re.DOTALL)
GENERATORS: dict[str, Callable[..., str]] = {
    "$": transcripts.transcript,
    "file": transcripts.source_file,
    "payment": asyncio_tutorial.transcript,
    "keywords": transcripts.keyword_table,
    "limits": limits.input_table,
    "signatures-of-functions": signatures.function_signatures,
    "signatures-of-fixture": signatures.fixture_signatures,
    "exports": definitions.export_index,
    "reference": reference.object_list,
    "commands": definitions.command_table,
    "warnings": definitions.warning_list,
    "columns": definitions.column_list,
    "markers": definitions.marker_table,
    "readings": verdicts.readings_table,
    "verdicts": verdicts.verdict_table,
    "speed-table": speed.published_times,
    "speed-rates": speed.published_rates,
    "speed-cases": speed.case_table,
    "evaluation": evaluation.delivery_rate_table,
    "radio-distance": accuracy.distance_table,
    "radio-fitted": accuracy.fitted_table,
    "costs": repaired.cost_table,
    "odds": odds.odds_table,
    "sizes": sizes.size_table,
}


def regenerate(text: str, prefixes: tuple[str, ...] = ("",)) -> str:
    """Return the page after regenerating the parts that start with one of the prefixes."""

    def replacement(part: re.Match[str]) -> str:
        if not part[1].startswith(prefixes):
            return part[0]
        kind, *arguments = shlex.split(part[1])
        return f"<!-- generated: {part[1]} -->\n{GENERATORS[kind](*arguments)}\n<!-- end -->"

    return PART.sub(replacement, text)


def main() -> int:
    parser = argparse.ArgumentParser(description="Regenerate the generated parts of the docs.")
    parser.add_argument("--check", action="store_true", help="write nothing; exit 1 if stale")
    parser.add_argument("--only", nargs="+", default=[""], metavar="PREFIX", help="select parts")
    args = parser.parse_args()
    is_stale = False
    for page in PAGES:
        before = page.read_text(encoding="utf-8")
        after = regenerate(before, tuple(args.only))
        if before != after:
            is_stale = True
            print("stale:" if args.check else "updated:", page.relative_to(ROOT), flush=True)
            if not args.check:
                page.write_text(after, encoding="utf-8")
    return int(is_stale and args.check)


if __name__ == "__main__":
    sys.exit(main())
