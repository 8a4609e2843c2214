"""Each publish/subscribe client fails as documented, in its model and on the real server.

zmqtt is a development dependency. The other cases run if their releases are there. gmqtt installs
a package named `tests`, which would hide ours.
"""

import re
import sys
from pathlib import Path

import pytest

from support.commands import roamcheck
from support.libraries import last_words, require

ROOT = Path(__file__).parents[2]
PAGE = ROOT / "docs" / "findings" / "libraries.md"


def documented(library):
    """Return the model with its options, and the script. Skip if the library cannot fail here."""
    row = rf"^\| {library} ([\d.]+).* \| `(.*)` \| .*\(scripts/(\w+)\.py\)"
    ((version, model, script),) = re.findall(row, PAGE.read_text(encoding="utf-8"), re.MULTILINE)
    require(f"{library}=={version}")
    if library == "broadcaster":
        require("redis==8.2.1")
        if sys.version_info >= (3, 12):
            pytest.skip("needs the wait_for of Python 3.11")
    return model.split(), script


@pytest.mark.parametrize(
    ("library", "violation"),
    [
        ("gmqtt", "no_duplicate is violated: [b'1', b'1'] arrived"),
        pytest.param("zmqtt", "no_loss is violated: only [b'2'] arrived", marks=pytest.mark.slow),
        ("aiomqtt", "in_order is violated: [b'2', b'1'] arrived"),
        ("broadcaster", "hears is violated"),
    ],
)
def test_a_client_fails_by_the_documented_command(library, violation, tmp_path, monkeypatch):
    (name, *options), _ = documented(library)
    monkeypatch.setattr(sys, "path", [*sys.path])  # the model adds its server's folder
    model = ROOT / "benchmarks" / "programs" / f"{name}.py"
    done = roamcheck("check", str(model), "--deviations", "1", "--first", *options, cwd=tmp_path)
    assert done.returncode == 1
    assert violation in done.stdout


@pytest.mark.parametrize(
    ("library", "right", "wrong"),
    [
        pytest.param("gmqtt", "1", "2", marks=pytest.mark.needs("mosquitto")),
        pytest.param("zmqtt", "first", "second", marks=pytest.mark.needs("mosquitto")),
        pytest.param("aiomqtt", "1,2", "2,1", marks=pytest.mark.needs("mosquitto")),
        pytest.param("broadcaster", "received", "missing", marks=pytest.mark.needs("redis-server")),
    ],
)
def test_a_script_shows_the_failure_on_the_real_server(library, right, wrong):
    _, script = documented(library)
    assert last_words(script) == [right, wrong]
