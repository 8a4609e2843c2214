"""Count how many of a seeded sample of the bundled mutants `tests/properties/` kills by itself.

    python benchmarks/suite_kills.py --seed 1 --published 40 --repaired 30

Each mutant is written into a private copy of the package. A kill takes about three seconds, and a
survivor a whole run of the suite.
"""

import argparse
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

import roamcheck
from roamcheck.checker.papers.mutants import MUTANTS, mutated_source

SUITE = Path(__file__).parents[1] / "tests" / "properties"
# To shrink the example that has killed a mutant would only take time.
NO_SHRINKING = """
from hypothesis import Phase, settings
law = settings(law, phases=[Phase.generate])
"""


def first_failure(folder: Path, *arguments: str) -> str | None:
    """Run the copy of the suite on the copy of the package. Return the test that fails, if any."""
    command = [sys.executable, "-B", "-m", "pytest", "-xq", "--tb=no", *arguments]
    environment = os.environ | {"PYTHONPATH": str(folder), "COLUMNS": "200"}
    run = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True)
    if run.returncode == 0:
        return None
    failure = re.search(r"^FAILED (\S+)", run.stdout, re.MULTILINE)
    if failure is None:
        sys.exit(f"pytest has failed outside the tests:\n{run.stdout}{run.stderr}")
    return failure[1]


def is_killed(folder: Path, name: str) -> bool:
    mutant = MUTANTS[name]
    (file,) = (folder / "roamcheck" / "spec").rglob(f"{mutant.module}.py")
    original = file.read_bytes()
    file.write_text(mutated_source(mutant), encoding="utf-8")
    laws = "test_repair.py" if name.startswith("mftr") else "test_algorithms.py"
    own_laws = f"properties/laws/{laws}", "-k", f"test_{mutant.algorithm[-1]}_"
    killer = first_failure(folder, *own_laws) or first_failure(
        folder, "properties/laws", *map(str, sorted((folder / "properties").glob("test_*.py")))
    )
    file.write_bytes(original)
    print(f"{name:36} {killer or 'SURVIVES'}", flush=True)
    return killer is not None


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--published", type=int, default=40, help="mutants of Algorithms 1–7")
    parser.add_argument("--repaired", type=int, default=30, help="mutants of the repair")
    options = parser.parse_args()
    with TemporaryDirectory() as temporary:
        folder = Path(temporary)
        shutil.copytree(Path(roamcheck.__file__).parent, folder / "roamcheck")
        shutil.copytree(SUITE, folder / "properties", ignore=shutil.ignore_patterns("__pycache__"))
        with (folder / "properties" / "laws" / "tables.py").open("a", encoding="utf-8") as tables:
            tables.write(NO_SHRINKING)
        if failure := first_failure(folder, "properties"):
            sys.exit(f"{failure} fails without a mutant")
        for prefix, size in ("tr19", options.published), ("mftr", options.repaired):
            names = sorted(name for name in MUTANTS if name.startswith(prefix))
            sample = Random(options.seed).sample(names, min(size, len(names)))
            kills = sum(is_killed(folder, name) for name in sample)
            print(f"{prefix}: {kills} of {len(sample)} killed, drawn from {len(names)}\n")


if __name__ == "__main__":
    main()
