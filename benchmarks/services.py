"""Time level 1 of the deviations of two small services, on one worker and on two.

Each figure is the median of whole commands, in alternating runs. The CPU time includes that of
the workers.
"""

from __future__ import annotations

import json
import sys
from statistics import median

from doc_parts.tables import table
from harness import ROAMCHECK, ROOT, BenchmarkError, Run, run_timed, warm_up

SERVICES = ("job_queue", "outbox")
ROUNDS = 3
HEADER = ("service", "executions", "one worker", "two workers", "ratio", "CPU time of two")


def check(service: str, workers: int) -> Run:
    model = str(ROOT / "benchmarks" / "models" / f"{service}.py")
    options = ["--deviations=1", f"--workers={workers}", "--json", "-"]
    run = run_timed([*ROAMCHECK, "check", model, *options])
    print(f"{service:10}--workers {workers}{run.wall:7.1f} s", file=sys.stderr)
    return run


def executions(run: Run) -> int:
    return sum(json.loads(run.output)["deviations"]["executions"])


def measure(service: str) -> list[str]:
    pairs = [(check(service, workers=1), check(service, workers=2)) for _ in range(ROUNDS)]
    counts = {executions(run) for pair in pairs for run in pair}
    if len(counts) > 1:
        raise BenchmarkError(f"{service}: the number of executions differs between runs")
    return [
        f"`{service}.py`",
        f"{counts.pop():,}",
        f"{median(one.wall for one, _ in pairs):.1f} s",
        f"{median(two.wall for _, two in pairs):.1f} s",
        f"{median(one.wall / two.wall for one, two in pairs):.1f}×",
        f"{median(two.cpu for _, two in pairs):.1f} s",
    ]


def main() -> None:
    warm_up()
    print(f"\nLevel 1 of deviations\n\n{table(HEADER, map(measure, SERVICES), 1)}")


if __name__ == "__main__":
    main()
