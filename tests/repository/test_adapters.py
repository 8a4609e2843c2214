"""The adapters of routers and radios fail as the manual says, and only with the stated cause.

`make check-libraries` installs these libraries, and runs their cases.
"""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from roamcheck import check, load
from support.commands import roamcheck
from support.libraries import last_words, require

ROOT = Path(__file__).parents[2]
ADAPTERS = ROOT / "examples" / "adapters"
_, GUIDE = (ROOT / "docs" / "nodes.md").read_text(encoding="utf-8").split("\n## Libraries\n")
FINDINGS = (ROOT / "docs" / "findings" / "others.md").read_text(encoding="utf-8")
PONS = "pons-dtn==0.2.1"
NRF24 = "circuitpython-nrf24l01==2.2.0"
RFM = "adafruit-circuitpython-rfm==1.1.0"


def unwrapped(text):
    return " ".join(text.split())


@pytest.mark.parametrize("release", [PONS])
def test_the_guide_to_libraries_quotes_its_adapter_and_its_hunt(release, tmp_path):
    require(release)
    code = re.search(r"```python\n([^`]*)", GUIDE)[1]
    model, options, shown = re.search(r"\$ roamcheck hunt (\S+) (.*)\n…([^`]*)", GUIDE).groups()
    assert unwrapped(code) in unwrapped((ROOT / model).read_text(encoding="utf-8"))
    done = roamcheck("hunt", ROOT / model, *options.split(), cwd=tmp_path)
    assert done.returncode == 1
    assert unwrapped(shown) in unwrapped(done.stdout)


@pytest.mark.parametrize(
    ("params", "violated"), [({"moves": 0}, []), ({"bundles": 1}, ["not_lost"])], ids=str
)
@pytest.mark.parametrize("release", [PONS])
def test_pons_needs_a_move_to_lose_a_bundle_and_two_bundles_to_skip_one(release, params, violated):
    require(release)
    result = check(load(ADAPTERS / "dtn.py", params=params))
    assert [name for name in ("handed_over", "not_lost") if result[name].failed] == violated


@pytest.mark.parametrize(
    ("release", "row", "violated"),
    [
        (PONS, "dtn --nodes 2-6 --property not_lost", "not_lost"),
        pytest.param(NRF24, "nrf24 --nodes 3-5", "one_sender", marks=pytest.mark.slow),
        pytest.param(
            RFM, "rfm --nodes 2 --steps 150", "acknowledged_is_received", marks=pytest.mark.slow
        ),
    ],
    ids=["pons", "nrf24", "rfm"],
)
def test_the_published_hunt_finds_its_failure(release, row, violated, tmp_path):
    assert f"| {release.replace('==', ' ')} | `{row}` |" in FINDINGS
    require(release)
    model, *options = row.split()
    # A subprocess, since the fake board stays in `sys.modules`.
    command = [sys.executable, "-m", "roamcheck", "hunt", ADAPTERS / f"{model}.py", "--first"]
    done = subprocess.run([*command, *options], cwd=tmp_path, capture_output=True, text=True)
    assert done.returncode == 1, done.stderr
    assert f"{violated} is violated" in done.stdout


@pytest.mark.parametrize(
    ("release", "script", "outcomes"),
    [
        (PONS, "pons_bundles", "8/8/0 8/4/4 1/1/0 1/0/0"),
        (NRF24, "nrf24_splice", "intact spliced"),
        (RFM, "rfm_reboot", "received received dropped"),
    ],
    ids=["pons", "nrf24", "rfm"],
)
def test_a_reproducer_fails_only_with_its_cause(release, script, outcomes):
    require(release)
    assert last_words(script) == outcomes.split()
