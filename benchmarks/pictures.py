"""Draw the manual's pictures in docs/pictures/ from real runs. It needs Chromium.

The curves come from a sweep of docs/sweeps.md. A folder that already has that sweep is only
read.
"""

from __future__ import annotations

import argparse
import re
import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from playwright.sync_api import sync_playwright

ROOT = Path(__file__).resolve().parent.parent
PICTURES = ROOT / "docs" / "pictures"


def roamcheck(*words: str | Path, cwd: Path, expected: int = 0) -> bytes:
    done = subprocess.run(
        [sys.executable, "-m", "roamcheck", *words], cwd=cwd, stdout=subprocess.PIPE, check=False
    )
    if done.returncode != expected:
        sys.exit(f"roamcheck {words[0]} exited with {done.returncode}, not {expected}")
    return done.stdout


def photograph(page: Path, name: str, width: int, height: int) -> None:
    with sync_playwright() as driver:
        browser = driver.chromium.launch(executable_path=shutil.which("chromium"))
        tab = browser.new_page(viewport={"width": width, "height": height})
        tab.goto(page.as_uri())
        tab.screenshot(path=PICTURES / name)


def draw_counterexample(scratch: Path) -> None:
    roamcheck("check", "client-then-broker", "--property", "delivered", cwd=scratch, expected=1)
    (trace,) = scratch.glob("roamcheck-traces/*.jsonl")
    page = scratch / "page.html"
    page.write_bytes(roamcheck("replay", trace, "--to", "html", cwd=scratch))
    photograph(page, "counterexample.png", width=1280, height=880)


def draw_sweep_report(scratch: Path) -> None:
    """Draw the report of the sweep in docs/study.md."""
    guide = (ROOT / "docs" / "study.md").read_text(encoding="utf-8")
    shutil.copy(ROOT / "examples" / "variants" / "announce.py", scratch / "mine.py")
    sweep, report = re.findall(r"^\$ roamcheck (.* hunt\.d .*)", guide, re.MULTILINE)
    roamcheck(*sweep.split(), cwd=scratch, expected=1)
    roamcheck(*report.split(), "--master=none", cwd=scratch, expected=1)
    photograph(scratch / "report.html", "sweep-report.png", width=1100, height=1500)


def draw_delivery_by_brokers(runs: Path, scratch: Path) -> None:
    """Draw the sweep by size of docs/sweeps.md, and run it first if `runs` does not have it."""
    guide = (ROOT / "docs" / "sweeps.md").read_text(encoding="utf-8")
    (command,) = re.findall(r"roamcheck (sweep .*) --out size\.d", guide.replace("\\\n", " "))
    folder = runs / "size.d"
    if not folder.exists():
        roamcheck(*command.split(), "--master=none", "--out", folder, cwd=scratch)
    roamcheck("report", folder, "--master=none", "--figures", "figures", cwd=scratch)
    shutil.copy(scratch / "figures" / "delivery.svg", PICTURES / "delivery-by-brokers.svg")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("runs", nargs="?", type=Path, default=ROOT / "build" / "loss")
    runs = parser.parse_args().runs.resolve()
    with TemporaryDirectory() as scratch:
        draw_counterexample(Path(scratch))
        draw_sweep_report(Path(scratch))
        draw_delivery_by_brokers(runs, Path(scratch))


if __name__ == "__main__":
    main()
