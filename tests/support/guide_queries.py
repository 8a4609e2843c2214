"""Runs the queries of docs/sweeps.md on a small hunt."""

import re
from pathlib import Path

from support.commands import roamcheck
from support.reports import report_json

GUIDE = Path(__file__).parents[2] / "docs" / "sweeps.md"
HUNT = "--protocol=mft-pubsub --brokers=3,4 --moves=6 --seeds=7 --master=none --workers=1"


def reported_shares(folder):
    """Sweep a hunt into `folder`, and return its report's share of failing runs by label."""
    assert roamcheck("sweep", *HUNT.split(), "--json=-", f"--out={folder}").returncode == 1
    hunts = report_json(folder)["hunts"]
    shares = {hunt["label"]: hunt["rates"]["any failure"]["rate"] for hunt in hunts}
    # Otherwise a query that counts the shrunk failures too would give the same shares.
    assert any(hunt["shrunk"] and 0 < shares[hunt["label"]] < 1 for hunt in hunts)
    return shares


def queried_shares(folder, **library):
    """Return `shares` from the guide's first query that uses the library: `spark` or `pandas`."""
    section = GUIDE.read_text(encoding="utf-8").partition("### Queries")[2]
    (name,) = library
    query = next(b for b in re.findall(r"```python\n(.*?)```", section, re.DOTALL) if name in b)
    exec(query.replace("hunt.d", folder.as_posix()), library)
    return library["shares"]
