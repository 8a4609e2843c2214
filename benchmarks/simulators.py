"""Time `roamcheck search` on a real asyncio library, beside another simulator from PyPI.

pip installs the libraries into a temporary folder. Each figure is that of a whole command.
"""

from __future__ import annotations

import json
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from harness import ROAMCHECK, ROOT, run_timed, warm_up
from libraries import run_module

MODEL = str(ROOT / "benchmarks" / "raftos_cluster.py")
# raftos names dependencies that it needs only for encryption.
PACKAGES = ("raftos==0.2.6", "msgpack", "detangle==0.1.0")


def main() -> None:
    warm_up()
    with TemporaryDirectory() as name:
        folder = str(Path(name) / "site-packages")
        run_module(["pip", "install", "--no-deps", "--target", folder, *PACKAGES], Path(name))
        env = {"PYTHONPATH": folder}
        command = [*ROAMCHECK, "search", MODEL, "--examples=500", "--steps=120", "--json", "-"]
        own = run_timed(command, env=env, exit_code=3)
        other = run_timed([sys.executable, MODEL], env=env)
    print("\nraftos 0.2.6, three nodes")
    for tool, steps, run in [
        ("roamcheck", json.loads(own.output)["steps"], own),
        ("detangle 0.1.0", int(other.output), other),
    ]:
        print(f"{tool:15}{steps:8,} steps{run.cpu:7.2f} CPU s{steps / run.cpu:8,.0f} per second")


if __name__ == "__main__":
    main()
