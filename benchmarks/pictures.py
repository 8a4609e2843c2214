"""Draw the README's pictures in docs/pictures/ from real runs. It needs Chromium.

The curve comes from the first sweep of docs/guides/loss.md, which takes about ten minutes. A folder
that already has those runs is only read.
"""

from __future__ import annotations

import argparse
import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from playwright.sync_api import sync_playwright

ROOT = Path(__file__).resolve().parent.parent
PICTURES = ROOT / "docs" / "pictures"
SWEEP = (
    "sweep --brokers 8 --loss 0,5%,20% --seeds 1000 --radio detected --protocol mft-pubsub"
    " --protocol mft-pubsub-r --reading acknowledged-links=off,on"
)


def roamcheck(*words: str | Path, cwd: Path, expected: int = 0) -> bytes:
    done = subprocess.run(
        [sys.executable, "-m", "roamcheck", *words], cwd=cwd, stdout=subprocess.PIPE, check=False
    )
    if done.returncode != expected:
        sys.exit(f"roamcheck {words[0]} exited with {done.returncode}, not {expected}")
    return done.stdout


def draw_counterexample(scratch: Path) -> None:
    roamcheck("check", "client-then-broker", "--property", "delivered", cwd=scratch, expected=1)
    (trace,) = scratch.glob("roamcheck-traces/*.jsonl")
    page = scratch / "page.html"
    page.write_bytes(roamcheck("replay", trace, "--to", "html", cwd=scratch))
    with sync_playwright() as driver:
        browser = driver.chromium.launch(executable_path=shutil.which("chromium"))
        tab = browser.new_page(viewport={"width": 1280, "height": 1120})
        tab.goto(page.as_uri())
        tab.screenshot(path=PICTURES / "counterexample.png")


def draw_curve(runs: Path, scratch: Path) -> None:
    if not runs.exists():
        roamcheck(*SWEEP.split(), "--out", runs, cwd=scratch)
    roamcheck("report", runs, "--master", "none", "--figures", "figures", cwd=scratch)
    shutil.copyfile(scratch / "figures" / "delivery.svg", PICTURES / "delivery.svg")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("runs", nargs="?", type=Path, default=ROOT / "build" / "detected.d")
    runs = parser.parse_args().runs.resolve()
    with TemporaryDirectory() as scratch:
        draw_counterexample(Path(scratch))
        draw_curve(runs, Path(scratch))


if __name__ == "__main__":
    main()
