"""The query over workloads and moves in docs/sweeps.md agrees with plain Python."""

import re
from collections import Counter
from pathlib import Path

import pyarrow.parquet as pq
import pytest

from roamcheck.checker.cluster.session import spark_session
from support.commands import roamcheck

GUIDE = Path(__file__).parents[2] / "docs" / "sweeps.md"
KINDS = "--kinds=migrate --kinds=merge --kinds=link-down,merge"


@pytest.mark.slow
def test_the_query_counts_the_runs_that_merged(tmp_path):
    blocks = re.findall(r"```python\n(.*?)```", GUIDE.read_text(encoding="utf-8"), re.DOTALL)
    (query,) = (block for block in blocks if "move_counts" in block)
    options = f"--protocol=mft-pubsub --brokers=3 --moves=6 {KINDS} --seeds=10 --master=none"
    assert roamcheck("sweep", *options.split(), "--out=kinds.d", cwd=tmp_path).returncode == 1
    expected = Counter(
        (dict(row["workload"])["kinds"], row["outcome"])
        for row in pq.read_table(tmp_path / "kinds.d" / "jobs").to_pylist()
        if row["seed"] is not None and dict(row["move_counts"])["merge"]
    )
    assert {kinds for kinds, _ in expected} == {"merge", "link-down,merge"}
    assert len({outcome for _, outcome in expected}) > 1
    with spark_session("local[1]", fast_start=True) as spark:
        names = {"spark": spark}
        # The session may have started in another folder.
        exec(query.replace("kinds.d", (tmp_path / "kinds.d").as_posix()), names)
        counts = {(kinds, outcome): runs for kinds, outcome, runs in names["counts"].collect()}
    assert counts == expected
