"""Draw the manual's pictures in docs/pictures/ from real runs. It needs Chromium.

The curves come from the sweeps of docs/guides/loss.md and spark.md. A folder that already has those
sweeps is only read. The table by kind of move is printed, for spark.md.
"""

from __future__ import annotations

import argparse
import csv
import json
import re
import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from matplotlib.figure import Figure
from playwright.sync_api import sync_playwright

from roamcheck.app.pages.exhibits import write_figures

ROOT = Path(__file__).resolve().parent.parent
PICTURES = ROOT / "docs" / "pictures"
SWEEP = "sweep --brokers 8 --loss 0,5%,20% --seeds 300 --radio detected --protocol mft-pubsub"
# Each sweep's own options, and the names of its curves.
SWEEPS = {
    "printed.d": ("--reading hop-test=message,listed", ["MFT-PubSub's pseudocode", "its prose"]),
    "resent.d": (
        "--protocol mft-pubsub-r --reading on-return=reroute",
        ["the pseudocode with resending", "the repair"],
    ),
    "amended.d": ("--readings amended", ["amended, our protocol"]),
}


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
        tab = browser.new_page(viewport={"width": 1280, "height": 880})
        tab.goto(page.as_uri())
        tab.screenshot(path=PICTURES / "counterexample.png")


def measured_curves(runs: Path, scratch: Path) -> dict[str, list[dict]]:
    """Return the cells of each curve by its name, and make the sweeps that are missing."""
    curves = {}
    for folder, (options, names) in SWEEPS.items():
        if not (runs / folder).exists():
            roamcheck(*SWEEP.split(), *options.split(), "--out", runs / folder, cwd=scratch)
        report = roamcheck("report", runs / folder, "--master=none", "--json=-", cwd=scratch)
        summary = json.loads(report)
        for label, name in zip(summary["asked"]["labels"], names, strict=True):
            curves[name] = [cell for cell in summary["cells"] if cell["label"] == label]
    return curves


def plot_curves(curves: dict[str, list[dict]]) -> Figure:
    figure = Figure(figsize=(8, 3.4), layout="constrained")
    delivered, converged = figure.subplots(1, 2, sharey=True)
    for (name, cells), marker in zip(curves.items(), "os^Dv", strict=True):
        rates = [100 * cell["loss"] for cell in cells]
        style = {"marker": marker, "fillstyle": "none"}
        delivered.plot(rates, [100 * c["overall"]["ratio"] for c in cells], label=name, **style)
        converged.plot(rates, [100 * c["converged"] / c["runs"] for c in cells], **style)
    delivered.set(ylabel="events delivered (%)", ylim=(0, 104))
    converged.set(ylabel="runs with correct routes (%)")
    for axes in (delivered, converged):
        axes.set(xlabel="detected loss on each link (%)", xticks=rates)
        axes.grid(alpha=0.3)
    figure.legend(loc="outside lower center", ncols=3, frameon=False)
    return figure


def draw_curves(runs: Path, scratch: Path) -> None:
    curves = measured_curves(runs, scratch)
    write_figures(PICTURES, {"delivery": lambda: plot_curves(curves)}, ["svg"])


def grid_figures(guide: str, folder: str, runs: Path, scratch: Path) -> Path:
    """Run the guide's sweep into `folder` if it is missing, and return its figures' folder."""
    text = (ROOT / "docs" / "guides" / guide).read_text(encoding="utf-8")
    text = text.replace("\\\n", " ")
    if checks := re.search(r'checks="([^"]*)"', text):
        text = text.replace("$checks", checks[1].replace("\n", " "))
    (command,) = re.findall(rf"roamcheck (sweep .*) --out {folder}", text)
    if not (runs / folder).exists():
        words = [*command.split(), "--master=none", "--out", runs / folder]
        roamcheck(*words, cwd=scratch, expected=0 if "--loss" in words else 1)
    roamcheck("report", runs / folder, "--master=none", "--figures", folder, cwd=scratch)
    return scratch / folder


def draw_grids(runs: Path, scratch: Path) -> None:
    for guide, folder, name in (
        ("loss.md", "size.d", "delivery"),
        ("spark.md", "sizes.d", "failures"),
    ):
        figures = grid_figures(guide, folder, runs, scratch)
        shutil.copy(figures / f"{name}.svg", PICTURES / f"{name}-by-brokers.svg")
    figures = grid_figures("spark.md", "kinds.d", runs, scratch)
    lines = (figures / "failures.csv").read_text(encoding="utf-8").splitlines()
    columns: dict[str, dict[str, str]] = {}  # by kind of move
    for row in csv.DictReader(lines):
        column = columns.setdefault(row["kinds"], {"Runs with the move": row["runs with the move"]})
        if row["property"] != "any failure":
            column[f"`{row['property']}` fails"] = f"{float(row['rate (%)']):.0f}%"
    print("| Of 50 runs |", *(f"`{kinds}` |" for kinds in columns))
    print("|---|" + "--:|" * len(columns))
    for name in columns["merge"]:
        print(f"| {name} |", *(f"{column[name]} |" for column in columns.values()))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("runs", nargs="?", type=Path, default=ROOT / "build" / "loss")
    runs = parser.parse_args().runs.resolve()
    with TemporaryDirectory() as scratch:
        draw_counterexample(Path(scratch))
        draw_curves(runs, Path(scratch))
        draw_grids(runs, Path(scratch))


if __name__ == "__main__":
    main()
