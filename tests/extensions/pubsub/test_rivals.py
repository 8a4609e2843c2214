"""Small cases of examples/rivals/ have the verdicts that docs/findings/others.md states."""

import json
import re
from pathlib import Path

import pytest

from support.commands import roamcheck

RIVALS = Path(__file__).parents[3] / "examples" / "rivals"
EARLY_MOVE = "brokers=2 moves=1 overlap=2 topics=a"
PAGE = (RIVALS.parents[1] / "docs" / "findings" / "others.md").read_text(encoding="utf-8")
CASES = ("announced", "silent", "overlapping", "migration", "partition")
PAPERS_ROWS = {
    "phoenix": "Phoenix",
    "simplified": "Phoenix, as TR19 simplifies it",
    "mft_pubsub": "MFT-PubSub",
    "resending": "MFT-PubSub with our resending",
}
# No cell of these rows says "dropped", so each also shows that `no_drop` holds.
WORDS = {
    "no_drop": "dropped",
    "no_loss": "stored",
    "no_duplicate": "duplicated",
    "in_order": "reordered",
    "service_resumes": "stalls",
}


def check(model, settings, *options, cwd):
    flags = [word for setting in settings.split() for word in ("--set", setting)]
    return roamcheck("check", RIVALS / model, *flags, *options, "--workers", 1, cwd=cwd)


@pytest.mark.parametrize(
    ("model", "settings", "violated"),
    [
        ("mqtt.py:qos1", "brokers=1 events=1", "no_duplicate"),
        ("mqtt.py:qos2", "brokers=2 events=1", "no_loss"),
        ("siena.py", f"{EARLY_MOVE} kinds=announced-move+join", "in_order"),
        ("rebeca.py", f"{EARLY_MOVE} kinds=client-move+join events=1", "no_loss"),
    ],
)
def test_a_rival_fails_as_documented(model, settings, violated, tmp_path):
    done = check(model, settings, "--property", violated, "--first", cwd=tmp_path)
    assert done.returncode == 1
    assert f"{violated} is violated" in done.stdout


@pytest.mark.parametrize(
    ("model", "settings"),
    [
        ("mqtt.py:qos2", "brokers=1 kinds=reconnect+unsubscribe topics=a+b events=1"),
        ("mqtt.py:qos2", "brokers=2 kinds=link-flap events=1"),
        ("siena_ok.py", "brokers=2"),
    ],
)
def test_a_rival_passes_as_documented(model, settings, tmp_path):
    assert check(model, settings, cwd=tmp_path).returncode == 0


def cells_of_the_papers_rows():
    for model, title in PAPERS_ROWS.items():
        (row,) = re.findall(rf"^\| {title} \| (.*) \|$", PAGE, re.MULTILINE)
        for case, cell in zip(CASES, row.split(" | "), strict=True):
            if cell != "n/a":
                marks = () if case == "migration" else pytest.mark.slow
                yield pytest.param(model, case, cell, marks=marks, id=f"{model}-{case}")


def failures(model, settings, cwd):
    verdicts = json.loads(check(model, settings, "--json", "-", cwd=cwd).stdout)["properties"]
    assert {verdicts[name]["verdict"] for name in WORDS} <= {"holds", "violated"}
    return [word for name, word in WORDS.items() if verdicts[name]["verdict"] == "violated"]


@pytest.mark.parametrize(("model", "case", "cell"), [*cells_of_the_papers_rows()])
def test_a_papers_protocol_has_the_cell_of_the_table(model, case, cell, tmp_path):
    assert failures(f"table.py:{model}", f"case={case}", tmp_path) == cell.split(", ")
