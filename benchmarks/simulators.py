"""Time a hunt's sampler on a real asyncio library, beside another simulator from PyPI.

pip installs the libraries into a temporary folder. Each figure is that of a whole command.
The sampler gives up to half of its runs to deviations, so the random runs are also timed alone.
"""

from __future__ import annotations

import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from harness import ROOT, run_timed, warm_up
from libraries import run_module

MODEL = str(ROOT / "benchmarks" / "raftos_cluster.py")
# raftos names dependencies that it needs only for encryption.
PACKAGES = ("raftos==0.2.6", "msgpack", "detangle==0.1.0")
# No option of `hunt` runs the sampler alone.
SAMPLING = """
import sys
import roamcheck
from roamcheck.checker.support.collector import collect_rarely
from roamcheck.checker.support.options import SamplingOptions
from roamcheck.checker.hunts.sampling.search import search_system

collect_rarely()
options = SamplingOptions(examples=500, max_steps=120, deviates=sys.argv[2] == "all")
print(search_system(roamcheck.load(sys.argv[1]), options).stats.transitions)
"""


def main() -> None:
    warm_up()
    with TemporaryDirectory() as name:
        folder = str(Path(name) / "site-packages")
        run_module(["pip", "install", "--no-deps", "--target", folder, *PACKAGES], Path(name))
        env = {"PYTHONPATH": folder}
        seeded = {**env, "PYTHONHASHSEED": "0"}
        own = run_timed([sys.executable, "-c", SAMPLING, MODEL, "all"], env=seeded)
        alone = run_timed([sys.executable, "-c", SAMPLING, MODEL, "random"], env=seeded)
        other = run_timed([sys.executable, MODEL], env=env)
    print("\nraftos 0.2.6, three nodes")
    for tool, steps, run in [
        ("roamcheck", int(own.output), own),
        ("  random runs", int(alone.output), alone),
        ("detangle 0.1.0", int(other.output), other),
    ]:
        print(f"{tool:15}{steps:8,} steps{run.cpu:7.2f} CPU s{steps / run.cpu:8,.0f} per second")


if __name__ == "__main__":
    main()
