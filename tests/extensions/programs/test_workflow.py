"""From a check that is too large to the next step: `--first`, `search` and the pytest fixture."""

import asyncio
import json
import shlex
from pathlib import Path

import pytest
from click.testing import CliRunner

from roamcheck import check, load, replay
from roamcheck.app.cli.commands.check import check as check_command
from roamcheck.app.cli.commands.hunt import hunt as hunt_command
from roamcheck.app.cli.commands.sweeps.sweep import sweep as sweep_command
from roamcheck.programs.searches import overlaps_last

MODEL = str(Path(__file__).parent / "models" / "workflow.py")


def jobs(**params):
    return load(MODEL, params=params)


@pytest.mark.parametrize(
    ("fault", "selected", "name"),
    [
        ("skips", "few", "few"),
        ("raises", "few", "no_exception"),
        ("cycles", "finished", "finished"),
    ],
)
def test_first_finds_a_bug_without_overlaps_on_the_model_as_written(
    tmp_path, fault, selected, name
):
    result = check(jobs(rounds=9, fault=fault), properties=selected, first=True)
    assert result[name].failed
    assert not result[name].shortest
    assert overlaps_last.NOTE in result.footer()
    assert "overlaps=1" in "\n".join(result.heading())
    (tmp_path / "trace.jsonl").write_text(result[name].trace.dumps())
    assert replay(tmp_path / "trace.jsonl", MODEL).property == name


@pytest.mark.parametrize(
    "rounds", [1, pytest.param(-1, marks=pytest.mark.slow)], ids=["finite", "endless"]
)
def test_first_finds_a_bug_that_needs_an_overlap(rounds):
    result = check(jobs(rounds=rounds), properties="atomic", first=True)
    assert result["atomic"].failed
    assert result["atomic"].shortest


@pytest.mark.parametrize(
    ("rounds", "limits"),
    [(2, {}), (-1, {"max_states": 12}), pytest.param(-1, {"max_depth": 3}, marks=pytest.mark.slow)],
)
def test_first_without_a_violation_is_a_plain_check(monkeypatch, rounds, limits):
    monkeypatch.setattr(overlaps_last, "FIRST_TURN", 4)
    system = jobs(rounds=rounds, client=False)
    first, plain = (
        check(system, properties="atomic", first=first, audit=0, **limits).to_json()
        | {"seconds": 0}
        for first in (True, False)
    )
    assert first == plain


def test_ctrl_c_without_overlaps_ends_the_whole_check():
    calls = []

    def interrupt(progress):
        calls.append(progress)
        raise KeyboardInterrupt

    result = check(jobs(), first=True, progress=interrupt)
    assert result.stats.interrupted
    assert len(calls) == 1


@pytest.mark.slow
def test_a_check_at_its_limit_prints_a_search_that_can_be_pasted(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    words = [MODEL, "--set", "rounds=9", "--set", "fault=it's $fine", "--property", "few"]
    stopped = CliRunner().invoke(check_command, [*words, "--max-depth", "1", "--json", "out"])
    assert stopped.exit_code == 3
    printed = shlex.split(stopped.stdout.partition("runs instead:")[2].replace("\\\n", ""))
    assert printed == ["roamcheck", "hunt", *words]
    assert shlex.split(json.loads(Path("out").read_text())["next_command"]) == printed
    assert CliRunner().invoke(hunt_command, [*printed[2:], "--seeds=3"]).exit_code == 1


@pytest.mark.parametrize("options", [["--set", "rounds=1"], ["--set", "rounds=9", "--first"]])
def test_a_check_that_has_its_answer_suggests_no_search(tmp_path, monkeypatch, options):
    monkeypatch.chdir(tmp_path)
    result = CliRunner().invoke(check_command, [MODEL, "--set", "client=False", *options])
    assert result.exit_code in (0, 1)
    assert "roamcheck hunt" not in result.output


@pytest.mark.parametrize("limit", [[], pytest.param(["--max-states=99"], marks=pytest.mark.slow)])
def test_a_sweep_of_programs_says_how_to_sample_sooner(tmp_path, limit):
    pytest.importorskip("pyarrow")
    words = [MODEL, "--set=client=False", "--master=none", f"--out={tmp_path / 'out'}", *limit]
    result = CliRunner().invoke(sweep_command, words)
    assert result.exit_code == 0
    assert ("sampling begins" in result.output) == (not limit)


@pytest.mark.filterwarnings("ignore::roamcheck.RoamcheckWarning")
def test_the_fixture_searches_inside_a_running_loop(roamcheck):
    def search(**options):
        return roamcheck(MODEL, params={"rounds": 9}, properties="few", engine="hunt", **options)

    async def test():
        loop = asyncio.get_running_loop()
        other = asyncio.create_task(asyncio.sleep(0, "woken"))
        search(examples=5, seed=1).violated("few")
        stats = search(examples=3, steps=2).result.stats
        assert stats.examples == 3
        assert asyncio.get_running_loop() is loop
        assert await other == "woken"

    asyncio.run(test())
