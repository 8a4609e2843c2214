"""Report where a run's time went, by test function.

pytest's `--durations` lists single rows, and so misses a table of a thousand rows that each take
a tenth of a second.
"""

from collections import Counter

SHOWN = 10


def report_durations(reporter):
    seconds = Counter()
    rows = Counter()
    for reports in reporter.stats.values():
        for report in filter(lambda each: hasattr(each, "duration"), reports):
            function = report.nodeid.partition("[")[0].partition("@")[0]  # xdist adds @GROUP
            seconds[function] += report.duration
            rows[function] += report.when == "call"
    reporter.write_sep("=", f"the slowest functions, of {seconds.total():,.0f} s in all")
    for function, total in seconds.most_common(SHOWN):
        reporter.write_line(f"{total:6.1f} s {rows[function]:4} rows  {function}")
