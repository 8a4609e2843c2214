"""A network sweep with every kind of verdict, a small hunt, and a shorthand for `report --json`."""

import json

from support.commands import roamcheck

MODEL = """
from dataclasses import dataclass

from roamcheck import Network, Inject


@dataclass(frozen=True)
class Counter:
    count: int = 0

    def receive(self, sender, message):
        return Counter(self.count + 1)


def counting(events=1, limit=1, note=""):
    if events == 0:
        raise ValueError("no events")

    def small(a):
        return a.count <= limit

    def two(a):
        return a.count == 2

    moves = [Inject("a", number) for number in range(events)]
    return Network({"a": Counter()}, [], moves, always=[small], sometimes=[two])
"""
NOTE = "it's {jobs} $\\x$ é\x1b[0m"  # special in SQL, Matplotlib and terminals
FIRST_SEED, SEEDS = 100, 12


def sweep_counting(folder):
    """Sweep MODEL into folder/out. Only a random search can exceed the limit 4."""
    (folder / "counting.py").write_text(MODEL, encoding="utf-8")
    grid = ("--set=events=1,3,6,0", "--set=limit=2,4", f"--set=note={NOTE}")
    limits = ("--max-states=10", "--seeds=2", "--examples=2", "--strategy=random")
    result = roamcheck(
        "sweep",
        folder / "counting.py:counting",
        *grid,
        *limits,
        "--master=none",
        "--out=out",
        cwd=folder,
    )
    assert (folder / "out" / "jobs").is_dir(), result.stderr
    return folder / "out"


def small_hunt(folder, *options):
    bounds = ("--brokers=3-4", "--subscribers=1", "--moves=6", "--kinds=migrate")
    seeds = (f"--seed={FIRST_SEED}", f"--seeds={SEEDS}", "--strategy=random")
    result = roamcheck(
        "sweep", *bounds, *seeds, *options, "--master=none", "--out", folder, cwd=folder.parent
    )
    assert result.returncode == 1, result.stderr
    return folder


def report_json(location, *options, master="none"):
    result = roamcheck(
        "report", location, *([f"--master={master}"] if master else []), "--json=-", *options
    )
    assert result.stdout, result.stderr
    record = json.loads(result.stdout)
    assert result.returncode == record["exit_code"], result.stderr
    for cause in record.get("causes", ()):
        cause.pop("local_file", None)  # it differs in a sweep that was copied without its model
    return record
