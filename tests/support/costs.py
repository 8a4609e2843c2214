"""Choose the quick tier by what each file has cost in CI.

`costs.toml` has the seconds of each dear file. A file that it lacks, such as a new one, is quick.
"""

import tomllib
from collections import Counter
from itertools import accumulate
from pathlib import Path

TESTS = Path(__file__).parents[1]
RECORD = TESTS / "costs.toml"
COSTS = {TESTS / file: seconds for file, seconds in tomllib.loads(RECORD.read_text()).items()}
QUICK_SECONDS = 120  # for the cheapest files together
PROPERTIES = "tests/properties/"  # always quick; users copy this suite, so it has no marks of ours
SHOWN = 10


def may_have_quick_rows(path):
    return path not in COSTS or b"mark.quick" in path.read_bytes()


def mark_quick_rows(items):
    for item in items:
        if item.path not in COSTS:
            item.add_marker("quick")


def seconds_by(separator, reporter):
    """Return the seconds of the rows, summed by what their names have before `separator`."""
    seconds = Counter()
    for reports in reporter.stats.values():
        for report in filter(lambda each: hasattr(each, "duration"), reports):
            seconds[report.nodeid.partition(separator)[0]] += report.duration
    return seconds


def report_costs(reporter):
    """List the dearest functions. pytest's `--durations` misses a long table of cheap rows."""
    seconds = seconds_by("[", reporter)
    reporter.write_sep("=", f"the slowest functions, of {seconds.total():,.0f} s in all")
    for function, total in seconds.most_common(SHOWN):
        reporter.write_line(f"{total:6.1f} s  {function}")


def dear_files(seconds):
    """Return the files that are left when the cheapest have used up the quick tier's time."""
    files = sorted((file for file in seconds if not file.startswith(PROPERTIES)), key=seconds.get)
    totals = accumulate(map(seconds.get, files))
    return [file for file, total in zip(files, totals, strict=True) if total > QUICK_SECONDS]


def record_costs(reporter):
    seconds = seconds_by("::", reporter)
    lines = ["# Seconds in CI. `--record-costs` writes this file; see README.md."]
    for file in sorted(dear_files(seconds)):
        lines.append(f'"{file.removeprefix("tests/")}" = {seconds[file]:.1f}')
    RECORD.write_text("\n".join(lines) + "\n")
