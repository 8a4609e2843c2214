"""Each publish/subscribe client fails as documented, in its model and on the real server.

zmqtt is a development dependency. `make check-libraries` runs the other cases.
"""

import re
import sys
from pathlib import Path

import pytest

from support.commands import roamcheck
from support.libraries import last_words, require

ROOT = Path(__file__).parents[2]
PAGE = ROOT / "docs" / "findings" / "others.md"
GMQTT = "gmqtt==0.8.0"
ZMQTT = "zmqtt==0.2.5"
AIOMQTT = "aiomqtt==2.5.1"


def documented(release):
    """Return the model with its options, and the script. End the test if they cannot run here."""
    row = rf"^\| {release.replace('==', ' ')}\b.* \| `(.*)` \| .*\(scripts/(\w+)\.py\)"
    ((model, script),) = re.findall(row, PAGE.read_text(encoding="utf-8"), re.MULTILINE)
    require(release)
    return model.split(), script


@pytest.mark.parametrize(
    ("release", "violation"),
    [
        (GMQTT, "no_duplicate is violated: [b'1', b'1'] arrived"),
        pytest.param(ZMQTT, "no_loss is violated: only [b'2'] arrived", marks=pytest.mark.slow),
        (AIOMQTT, "in_order is violated: [b'2', b'1'] arrived"),
    ],
)
def test_a_client_fails_by_the_documented_command(release, violation, tmp_path, monkeypatch):
    (name, *options), _ = documented(release)
    monkeypatch.setattr(sys, "path", [*sys.path])  # the model adds its server's folder
    model = ROOT / "benchmarks" / "programs" / f"{name}.py"
    done = roamcheck("check", str(model), "--deviations", "1", "--first", *options, cwd=tmp_path)
    assert done.returncode == 1
    assert violation in done.stdout


@pytest.mark.parametrize(
    ("release", "right", "wrong"),
    [
        pytest.param(GMQTT, "1", "2", marks=pytest.mark.needs("mosquitto")),
        pytest.param(ZMQTT, "first", "second", marks=pytest.mark.needs("mosquitto")),
        pytest.param(AIOMQTT, "1,2", "2,1", marks=pytest.mark.needs("mosquitto")),
    ],
)
def test_a_script_shows_the_failure_on_the_real_server(release, right, wrong):
    _, script = documented(release)
    assert last_words(script) == [right, wrong]
