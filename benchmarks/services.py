"""Time level 1 of the deviations of two small services, on one worker and on two.

Each figure is that of a whole command. The CPU time includes that of the workers.
"""

from __future__ import annotations

import json

from harness import ROAMCHECK, ROOT, BenchmarkError, run_timed, warm_up

SERVICES = ("job_queue", "outbox")
WORKERS = (1, 2)


def main() -> None:
    warm_up()
    print("\nlevel 1 of deviations")
    for name in SERVICES:
        model = str(ROOT / "benchmarks" / "models" / f"{name}.py")
        counts = set()
        for workers in WORKERS:
            options = ["--deviations=1", f"--workers={workers}", "--json", "-"]
            run = run_timed([*ROAMCHECK, "check", model, *options])
            executions = sum(json.loads(run.output)["deviations"]["executions"])
            counts.add(executions)
            print(
                f"{name:10}--workers {workers}{executions:6,} executions"
                f"{run.cpu:7.2f} CPU s{run.wall:7.2f} s"
            )
        if len(counts) > 1:
            raise BenchmarkError(f"{name}: the number of executions depends on the workers")


if __name__ == "__main__":
    main()
