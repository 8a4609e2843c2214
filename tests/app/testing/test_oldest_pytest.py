"""The plugin loads in every suite, so it must work with Debian 12's pytest and pluggy."""

import os
import re
import subprocess
import sys

from roamcheck.checker.papers.scenario_files import bundled_scenarios
from support.outside import skip_if_named

TESTS = """
import pytest

def test_unrelated():
    pass

def test_fixture(roamcheck):
    roamcheck("client-then-broker").violated("delivered")

def test_fails_with_a_trace(roamcheck):
    roamcheck("client-then-broker").holds("delivered")

def test_fails_since_it_asserts_nothing(roamcheck):
    roamcheck("client-then-broker")

@pytest.mark.roamcheck(scenario="client-then-broker", holds="delivered")
def test_fails_before_its_body():
    pass

@pytest.mark.roamcheck(scenario="client-then-broker")
def test_fails_after_its_body(roamcheck):
    pass
"""


def test_the_oldest_pytest_runs_other_tests_and_ours(tmp_path):
    skip_if_named("oldest-pytest")
    suite = tmp_path / "suite"
    suite.mkdir()

    def run(*words):
        environment = {**os.environ, "PYTHONPATH": str(tmp_path / "site-packages")}
        environment["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"  # others may need a newer pytest
        command = [sys.executable, "-m", *words]
        return subprocess.run(command, cwd=suite, env=environment, capture_output=True, text=True)

    pip = ["pip", "install", "--disable-pip-version-check", "--target", "../site-packages"]
    done = run(*pip, "pytest==7.2.1", "pluggy==1.0.0")
    assert done.returncode == 0, f"{done.stderr}Or set ROAMCHECK_SKIP=oldest-pytest."
    (suite / "test_all.py").write_text(TESTS)
    (suite / "kafka.toml").write_text('brokers = ["a"]')
    (suite / "broken.toml").write_text("brokers = [")
    (suite / "mine.toml").write_text(bundled_scenarios()["client-then-broker"], encoding="utf-8")
    # This pytest's rewriting of asserts fails on a current Python.
    options = ["-v", "--assert=plain", "--roamcheck", "--roamcheck-traces", "found"]
    output = run("pytest", "-p", "roamcheck.app.testing.pytest_plugin", *options).stdout
    assert "pytest-7.2.1, pluggy-1.0.0" in output
    outcomes = dict(re.findall(r"^(\S+::\S+) ([A-Z]+)", output, re.MULTILINE))
    expected = {
        f"test_all.py::{name}": "FAILED" if "fails" in name else "PASSED"
        for name in re.findall(r"def (test_\w+)", TESTS)
    }
    expected["mine.toml::delivered"] = "FAILED"
    assert outcomes.items() >= expected.items()
    assert {name.partition("::")[0] for name in outcomes} == {"test_all.py", "mine.toml"}
    assert [*(suite / "found").glob("*.jsonl")]
