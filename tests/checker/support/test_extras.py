"""The hint for a missing extra fits the way in which roamcheck was installed."""

import json
import sys
from importlib.metadata import PathDistribution

import pytest

from roamcheck.checker.support.extras import install_command

PIP = [sys.executable, "-m", "pip", "install"]
GIT = {"url": "https://example.org/r.git", "vcs_info": {"vcs": "git", "commit_id": "abc"}}
FROM_GIT = "roamcheck[guides] @ git+https://example.org/r.git@abc"


@pytest.fixture
def command(tmp_path):
    def command(origin, *, installer="pip", marker="none"):
        (tmp_path / "METADATA").write_text(
            'Name: roamcheck\nRequires-Dist: click\nRequires-Dist: z3>=4; extra == "guides"\n'
        )
        (tmp_path / "INSTALLER").write_text(installer)
        (tmp_path / marker).touch()
        if origin is not None:
            (tmp_path / "direct_url.json").write_text(json.dumps(origin))
        return install_command("guides", PathDistribution(tmp_path), tmp_path)

    return command


def test_checkout_and_wheel_are_named_by_path(command, tmp_path):
    folder = tmp_path / "my clone"
    folder.mkdir()
    wheel = folder / "roamcheck.whl"
    wheel.touch()
    assert command({"url": folder.as_uri(), "dir_info": {}}) == [*PIP, f"{folder}[guides]"]
    editable = {"url": folder.as_uri(), "dir_info": {"editable": True}}
    assert command(editable) == [*PIP, "-e", f"{folder}[guides]"]
    assert command({"url": wheel.as_uri(), "archive_info": {}}) == [*PIP, f"{wheel}[guides]"]


def test_repository_is_named_with_the_installed_commit(command):
    assert command(GIT) == [*PIP, FROM_GIT]
    assert command(GIT, installer="uv") == [*["uv", "pip", "install", "--python"], PIP[0], FROM_GIT]


def test_local_repository_is_named_by_its_url(command):
    source = "roamcheck[guides] @ git+file:///r.git@abc"
    assert command({**GIT, "url": "file:///r.git"}) == [*PIP, source]


@pytest.mark.parametrize("origin", [None, [], {"url": "file:///deleted/roamcheck.whl"}])
def test_without_a_source_the_packages_are_named_and_never_roamcheck(command, origin):
    assert command(origin) == [*PIP, "z3>=4"]


def test_pipx_injects_the_packages(command, tmp_path):
    assert command(GIT, marker="pipx_metadata.json") == ["pipx", "inject", tmp_path.name, "z3>=4"]


def test_uv_tool_keeps_the_extras_that_it_has(command, monkeypatch):
    monkeypatch.setattr(
        "roamcheck.checker.support.extras.find_spec", lambda name: name == "pyspark"
    )
    source = FROM_GIT.replace("guides", "guides,spark")
    assert command(GIT, marker="uv-receipt.toml") == ["uv", "tool", "install", "--force", source]
