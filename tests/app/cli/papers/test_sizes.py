"""A refusal of `--brokers` or another size states the limit that applies to that command."""

import re

import pytest

from roamcheck import check
from roamcheck import hunt as hunt_function
from roamcheck.checker.papers.families import hunt
from roamcheck.nodes.errors import UsageError
from support.commands import roamcheck

SWEEP = "sweep --master=none --out=out"


def refusal(command: str, folder) -> str:
    process = roamcheck(*command.split(), cwd=folder)
    assert process.returncode == 2, process.stderr
    return " ".join(process.stderr.split())


@pytest.mark.parametrize(
    ("command", "limit"),
    [
        ("hunt --brokers", hunt.MAX_BROKERS),
        ("hunt --brokers=2 --subscribers", hunt.MAX_SUBSCRIBERS),
        ("hunt --brokers=2 --moves", hunt.MAX_MOVES),
        (f"{SWEEP} --brokers", hunt.MAX_BROKERS),
        ("check --brokers", 6),
        (f"{SWEEP} --concurrent-moves=1 --brokers", 6),
    ],
)
def test_too_few_and_too_many_are_told_the_same_limit(command, limit, tmp_path):
    for size in (0, limit + 1, 5000):
        assert re.search(rf"\b1-{limit}\b", refusal(f"{command}={size}", tmp_path))


def test_a_hunt_takes_the_sizes_that_its_refusals_state(tmp_path):
    sizes = [f"--brokers={hunt.MAX_BROKERS}", f"--subscribers=1-{hunt.MAX_SUBSCRIBERS}"]
    process = roamcheck("hunt", *sizes, "--moves=1", "--seeds=1", cwd=tmp_path)
    assert f"{hunt.MAX_BROKERS} brokers" in process.stdout, process.stderr


@pytest.mark.parametrize("command", ["check --enumerate", f"{SWEEP} --generate=1"])
def test_generated_scenarios_have_a_limit_of_their_own(command, tmp_path):
    assert "--generate takes at most 99" in refusal(f"{command} --brokers=100", tmp_path)


@pytest.mark.parametrize("command", ["hunt", "check", "check --enumerate", SWEEP])
def test_a_reversed_range_is_named(command, tmp_path):
    message = "--brokers: the range 32-2 is reversed; write 2-32"
    assert message in refusal(f"{command} --brokers=32-2", tmp_path)


@pytest.mark.parametrize("function", [check, hunt_function])
def test_python_names_a_reversed_range(function):
    for sizes in ("3-2", (3, 2), range(3, 2), range(3, 1, -1)):
        with pytest.raises(UsageError, match="is reversed"):
            function(brokers=sizes)
