"""Let CI run a fixed sample of a long table of seeds or cases."""

from collections import defaultdict
from hashlib import sha256

import pytest


class SampledTable(list):
    def __init__(self, cases, rows, seed):
        super().__init__(cases)
        self.rows = rows
        self.seed = seed


def sample(cases, rows=3, seed=0):
    """Return `cases` for `parametrize`, so that all but `rows` rows of the test are `slow`.

    If the test has other parameters too, the rows are drawn from all their combinations. Another
    `seed` draws other rows. Never sample properties, protocols or rules: each guards a verdict.

    A row that cannot run here must say so with `skipif`, so that another row is drawn instead.
    """
    return SampledTable(cases, rows, seed)


def draw(names, rows, seed):
    """Return `rows` of the names. They are ranked by hash, so a new name displaces at most one."""
    return sorted(names, key=lambda name: sha256(f"{seed} {name}".encode()).digest())[:rows]


def mark_undrawn_rows(items):
    """Mark as `slow` the rows that the sample of their table leaves out."""
    tests = defaultdict(list)
    for item in items:
        tests[item.nodeid.partition("[")[0]].append(item)
    for rows in tests.values():
        table = sampled_table_of(rows[0])
        if table is None:
            continue
        names = [row.name for row in rows if can_be_drawn(row)]
        drawn = draw(names, table.rows, table.seed)
        for row in rows:
            if row.name not in drawn:
                row.add_marker("slow")


def can_be_drawn(row):
    is_skipped = any(mark.args[0] for mark in row.iter_markers("skipif"))
    return not is_skipped and not row.get_closest_marker("slow")


def fail_if_drawn(row, skip):
    """Fail a sampled row of CI that has skipped itself, since its sample may then test nothing."""
    if "not slow" in row.config.getoption("markexpr") and sampled_table_of(row) is not None:
        pytest.fail(f"a sampled row must run, or be marked with `skipif`: {skip.msg}")


def sampled_table_of(item):
    arguments = (each for mark in item.iter_markers("parametrize") for each in mark.args)
    return next((each for each in arguments if isinstance(each, SampledTable)), None)
