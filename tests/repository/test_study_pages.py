"""The examples in the pages on a study of the papers' protocols run as quoted."""

from __future__ import annotations

import re
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
from doc_parts import asyncio_tutorial

from roamcheck.checker.sweeps.stores.parquet import read_rows
from roamcheck.model.papers.scenario import ASSUMPTIONS, MOVES, WORLDS, ScenarioError, from_data
from roamcheck.spec.properties import PROPERTIES
from support.manual import (
    FENCED,
    PAGES,
    ROOT,
    SHOWN_COMMAND,
    assert_prints,
    blocks_of,
    follow_guide,
    run_in_shell,
)


def assert_sweep_prints_what_is_quoted(page: str, folder: Path) -> None:
    (block,) = (each for each in blocks_of(page, "console") if "sizes.d" in each)
    for command, excerpt in SHOWN_COMMAND.findall(block.replace("\\\n", " ")):
        assert_prints(f"{command} --master none", excerpt, folder)


@pytest.mark.slow
def test_the_page_on_sweeps_quotes_its_grid_by_size(folder):
    assert_sweep_prints_what_is_quoted("docs/sweeps.md", folder)


@pytest.mark.slow
def test_the_prose_without_its_redundancy_delivers_the_documented_share(folder):
    (share,) = re.findall(r"without all three \| (\S+)% \|", PAGES["docs/sweeps.md"])
    command = (
        "roamcheck sweep --protocol examples/variants/redundancy.py --brokers 8 --seeds 80"
        " --loss 20% --radio detected --master none --workers 1 --out why.d"
    )
    assert_prints(command, f"detected {share} (", folder)


STUDY = PAGES["docs/study.md"]


def study_transcripts() -> Iterator[object]:
    """Yield each block of commands with their output, and the text of the guide before it."""
    for block in FENCED.finditer(STUDY):
        # The sweep of loss and its report have a test of their own.
        if block[2].startswith("$ ") and "loss.d" not in block[2]:
            command = block[2].splitlines()[0].removeprefix("$ ")
            is_slow = command.startswith(("roamcheck compare", "roamcheck sweep", "pytest"))
            is_slow |= "--mutant" in command
            marks = [pytest.mark.slow] if is_slow else []
            yield pytest.param(STUDY[: block.start()], block[2], id=command, marks=marks)


def test_the_study_ends_with_the_code_of_its_example(tmp_path):
    follow_guide(STUDY, tmp_path)
    example = (ROOT / "examples" / "variants" / "announce.py").read_text(encoding="utf-8")
    _, code = example.replace("\n\n\n", "\n\n").split('"""\n\n')
    assert (tmp_path / "mine.py").read_text(encoding="utf-8") == code


COUNTED = """
import dataclasses

import mine
from roamcheck import counter, variant
from roamcheck.spec.state import Broker

@dataclasses.dataclass(frozen=True)
class Counting(Broker):
    heard: int = counter(0)

def on_here(i, z, m, rules):
    return mine.on_here(dataclasses.replace(i, heard=i.heard + 1), z, m, rules)

def unheard(i: Counting):
    return i.heard == 0

protocol = variant(mine.protocol, broker=Counting, handlers={mine.Here: on_here}, always=[unheard])
"""


def test_a_variant_of_the_variant_of_the_study_can_add_a_field(tmp_path):
    follow_guide(STUDY, tmp_path)
    (tmp_path / "counted.py").write_text(COUNTED, encoding="utf-8")
    command = "roamcheck check client-then-broker --protocol counted.py"
    assert_prints(command, "FAILED client-then-broker: unheard is violated", tmp_path)


@pytest.mark.parametrize("file", ["copies.py", "resend.py", "repair.py", "expiry.py"])
def test_a_variant_that_the_manual_presents_as_correct_passes_a_hunt(file, tmp_path):
    shutil.copytree(ROOT / "examples" / "variants", tmp_path, dirs_exist_ok=True)
    follow_guide(STUDY, tmp_path)
    assert_prints(f"roamcheck hunt {file} --brokers 2-5 --seeds 30 --first", "PASSED", tmp_path)


@pytest.mark.parametrize(("before", "transcript"), [*study_transcripts()])
def test_the_study_quotes_its_output(before, transcript, tmp_path):
    follow_guide(before, tmp_path)
    for command, excerpt in SHOWN_COMMAND.findall(transcript):
        assert_prints(command, excerpt, tmp_path)


@pytest.mark.slow
@pytest.mark.parametrize(("is_corrected", "outcome"), [(False, "1 failed"), (True, "1 passed")])
def test_the_gate_of_the_study_needs_its_correction(is_corrected, outcome, tmp_path):
    follow_guide(STUDY if is_corrected else asyncio_tutorial.EDIT.sub("", STUDY), tmp_path)
    process = run_in_shell("pytest -q -k subscribers_may_move", tmp_path)
    assert outcome in process.stdout
    assert ("a counterexample" in process.stdout) != is_corrected


@pytest.mark.slow  # test_compare.py has smaller comparisons that break a scenario
@pytest.mark.parametrize("is_edited", [False, True])
def test_the_gate_of_the_study_catches_a_harmful_edit(is_edited, tmp_path):
    follow_guide(STUDY, tmp_path)
    assert run_in_shell(re.search(r"roamcheck init .*", STUDY)[0], tmp_path).returncode == 0
    if is_edited:
        idea = tmp_path / "idea.py"
        deleted = re.search(r"delete `(.*?)`", STUDY)[1]
        idea.write_text(idea.read_text("utf-8").replace(deleted, ""), "utf-8")
    outcome = "subscriber-follows-moved-broker … 1 failed" if is_edited else "1 passed"
    assert_prints("pytest -q test_idea.py", outcome, tmp_path)


@pytest.mark.parametrize(
    "options",
    [
        "--protocol mft-pubsub --world ideal",
        pytest.param("--protocol mine.py --world real", marks=pytest.mark.slow),
    ],
)
def test_the_failures_that_the_study_only_mentions_exist(options, tmp_path):
    follow_guide(STUDY, tmp_path)
    command = f"roamcheck check --brokers 2-3 --kinds client-move --first {options}"
    assert run_in_shell(command, tmp_path).returncode == 1


def test_a_timer_that_repeats_the_migration_survives_a_lost_message(folder):
    command = "roamcheck check hunt-lost-control --protocol examples/variants/resend.py"
    assert_prints(command, "PASSED hunt-lost-control: 10 hold, 2 hold vacuously", folder)


@pytest.mark.slow
def test_the_study_ends_with_a_table_and_a_figure_of_bursts(tmp_path):
    follow_guide(STUDY, tmp_path)
    blocks = [block for block in blocks_of("docs/study.md", "text") if "loss.d" in block]
    for command, excerpt in SHOWN_COMMAND.findall("".join(blocks)):
        assert_prints(command, excerpt, tmp_path)
    assert "bursts of 4" in (tmp_path / "figures" / "delivery.tex").read_text(encoding="utf-8")
    figure = (tmp_path / "figures" / "delivery.svg").read_text(encoding="utf-8")
    assert "bursts of 4" in figure
    assert "copies: 3" in figure


@pytest.mark.parametrize(
    ("protocol", "verdict"),
    [("hops.py", "FAILED … idle_link_agrees is violated"), ("hops.py:repaired", "PASSED")],
)
def test_only_the_repair_keeps_the_documented_invariant(protocol, verdict, tmp_path):
    follow_guide(PAGES["docs/variants.md"], tmp_path)
    options = f"--protocol {protocol} --property idle_link_agrees"
    assert_prints(f"roamcheck check client-then-broker {options}", verdict, tmp_path)


@pytest.mark.slow
def test_the_documented_invariant_can_be_swept_on_spark(tmp_path):
    pytest.importorskip("pyspark")
    follow_guide(PAGES["docs/variants.md"], tmp_path)
    command = (
        "roamcheck sweep --protocol hops.py --protocol hops.py:repaired"
        " --property idle_link_agrees --brokers 4,8 --seeds 20 --out hops.d"
    )
    assert_prints(command, "FAILED your property idle_link_agrees is violated", tmp_path)
    rows = [row for path in tmp_path.glob("hops.d/jobs/*.parquet") for row in read_rows(path)]
    failed = {row["protocol"] for row in rows if row["failed_property"]}
    assert failed == {"mft-pubsub+hops"}


@pytest.mark.parametrize("do", MOVES)
def test_the_page_on_scenarios_lists_the_keys_of_each_move(do):
    section = PAGES["docs/scenarios.md"].partition("\n## Moves that")[0]
    (cell,) = re.findall(rf"^\|[^|]*`{do}`[^|]*\|(.*)\|$", section, re.M)
    required, _, optional = cell.partition("optionally")
    required = required.replace("`subscriber` or `publisher`", "`client`")
    assert tuple(re.findall(r"`(\w+)`", required)) == MOVES[do]
    # The parser names all the keys of a move when it meets an unknown one.
    keys = [key.replace("client", "subscriber") for key in MOVES[do]]
    move = {"do": do, "unknown": 0} | dict.fromkeys(keys, "x")
    with pytest.raises(ScenarioError) as error:
        from_data({"format": "roamcheck-scenario/1", "name": "x", "moves": [move]}, "x")
    listed = ["id", "do", "after", "when", *keys, *re.findall(r"`(\w+)`", optional)]
    assert error.value.hint == f"keys are {', '.join(listed)}"


def test_semantics_page_names_every_property_network_assumption_and_preset():
    values = {f"`{value}`" for values in ASSUMPTIONS.values() for value in values}
    assert {
        name
        for name in values | {f"`{name}`" for name in (*ASSUMPTIONS, *WORLDS, *PROPERTIES)}
        if name not in PAGES["docs/semantics.md"]
    } == set()
