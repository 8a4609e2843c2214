"""Which rows of a parametrized test each tier runs.

Most of the suite's time goes to tables: of scenarios, seeds, engines and bad inputs. `make check`
runs one row of each, and the others are marked `integration`. CI runs them all, unless the test
or its module has a mark such as `sample(6)`: then all but six rows are marked `slow`.
`sample(fast=5)` gives `make check` five rows, and `fast=None` all. No row moves to a quicker tier.
"""

import zlib
from collections import Counter, defaultdict

import pytest

FAST_ROWS = 1


def assign_tiers(items, max_rows=None):
    """Mark the rows that are not in the sample of their test, or exceed `max_rows`."""
    tables = defaultdict(list)
    for item in items:
        if hasattr(item, "callspec") and not item.get_closest_marker("slow"):
            tables[item.parent, item.originalname].append(item)
    for rows in tables.values():
        mark = rows[0].get_closest_marker("sample", pytest.mark.sample.mark)
        mark_table(rows, max_rows, *mark.args, **mark.kwargs)


def mark_table(rows, max_rows, ci=None, *, fast=FAST_ROWS):
    if max_rows is not None:
        ci = min(ci or max_rows, max_rows)
    quick = [row for row in rows if not row.get_closest_marker("integration")]
    in_check = choose(quick, fast)
    in_ci = choose(rows, ci, start=in_check)
    for row in {*quick} - {*in_check}:
        row.add_marker(pytest.mark.integration)
    for row in {*rows} - {*in_ci}:
        row.add_marker(pytest.mark.slow)


def choose(rows, count, start=()):
    """Extend `start` to `count` rows, or to all if it is None.

    The next row is the one that repeats the fewest parameter values, so three rows of a table of
    seeds and engines use three engines. A checksum of the name breaks ties: it is the same in every
    process and after a file has moved, and it gives each test other seeds.
    """
    if count is None:
        return rows
    chosen = list(start)
    used = Counter(value for row in chosen for value in plain_values(row))
    others = [row for row in rows if row not in chosen]
    others.sort(key=lambda row: zlib.crc32(row.name.encode()))
    while others and len(chosen) < count:
        row = min(others, key=lambda row: sum(used[value] for value in plain_values(row)))
        others.remove(row)
        chosen.append(row)
        used.update(plain_values(row))
    return chosen


def plain_values(row):
    """Return the parameters that compare alike in every process, with their names."""
    parameters = row.callspec.params.items()
    return [(name, value) for name, value in parameters if isinstance(value, str | int | None)]
