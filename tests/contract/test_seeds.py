"""`--seeds` is the number of runs in every command."""

import pytest

from roamcheck.app.cli.group import commands
from support.commands import roamcheck
from support.endings import closing

MODEL = "roamcheck.examples.two_phase_commit"


def test_a_sweep_keeps_seeds_and_examples_apart():
    with commands.get_command(None, "sweep").make_context(
        "sweep", ["--seeds=2", "--examples=5"]
    ) as context:
        assert (context.params["seeds"], context.params["examples"]) == (2, 5)


@pytest.mark.parametrize("given", ["--seeds 2", "--seeds=2"])
def test_advice_replaces_any_spelling(given, tmp_path):
    done = roamcheck("hunt", MODEL, "--strategy=random", *given.split(), cwd=tmp_path)
    assert closing(done.stdout).command[3:] == ["--strategy=random", "--seeds", "20"]


@pytest.mark.parametrize(
    ("words", "heading"),
    [
        ("broker-migration-publish --property delivered", "This sweep computes probabilities."),
        ("--brokers 2 --seeds 1", "Delivery and cost, 1 run"),
    ],
)
def test_a_sweep_with_a_rate_says_which_job_it_does(words, heading, tmp_path):
    done = roamcheck("sweep", *words.split(), "--loss=1%", "--master=none", "--out=d", cwd=tmp_path)
    assert done.stdout.startswith(heading)
