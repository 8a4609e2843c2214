"""The `probability` command and function: rates, figures, exit codes, JSON and plots."""

import json
import sys
from pathlib import Path
from xml.etree import ElementTree

import pytest

from roamcheck import UsageError, probability
from roamcheck.checker.probability.interval import Interval, format_interval
from roamcheck.checker.probability.rates import parse_losses
from support.commands import roamcheck

SVG = "{http://www.w3.org/2000/svg}"
MODEL = Path(__file__).with_name("relay_model.py")


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("COLUMNS", "80")


def run(line):
    return roamcheck("probability", MODEL, *line.split())


def cells(text):
    return [line.split() for line in text.splitlines()]


@pytest.mark.parametrize(
    ("arguments", "losses"),
    [
        (["0.1,1e-3", "0", "0.1"], [0.1, 0.001, 0]),
        (["a->b=0.2,b→a=0.1"], [{("a", "b"): 0.2, ("b", "a"): 0.1}]),
        (["a=0.1,0.2", "b=1"], [{"a": 0.1, "b": 1}, {"a": 0.2, "b": 1}]),
    ],
)
def test_syntax_of_loss(arguments, losses):
    assert parse_losses(arguments) == losses


@pytest.mark.parametrize(
    ("bounds", "text"),
    [
        ((0, 0), "0"),
        ((1, 1), "1"),
        ((1 - 1e-9, 1), "1.00000"),
        ((4.2333344e-14, 4.2333345e-14), "4.23333e-14"),
        ((0.12345678, 0.2222221), "[0.123456, 0.222223]"),
        ((0, 1.0000001e-9), "[0, 1.00001e-9]"),
    ],
)
def test_figures_have_six_digits_and_bounds_are_rounded_outwards(bounds, text):
    assert format_interval(Interval(*bounds)) == text


def test_one_rate_gives_one_result_and_a_list_gives_a_table():
    assert probability(MODEL)["arrives"].max == pytest.approx(0.0199)
    assert probability(MODEL, loss={("relay", "sink"): 0.5})["arrives"].min == pytest.approx(0.5)
    results = probability(MODEL, loss=[0.5, 0.1])
    assert [result["arrives"].max for result in results] == pytest.approx([0.75, 0.19])
    assert cells(str(results))[1:5] == [
        ["property", "loss", "min", "max"],
        ["at_most_once", "each", "0", "0"],
        ["arrives", "0.5", "0.75", "0.75"],
        ["0.1", "0.19", "0.19"],
    ]
    assert "<svg" in results._repr_html_()


@pytest.mark.parametrize("loss", ["101%", None, [], 2, [0.1, "x"], {1: 0.1}])
def test_function_refuses_what_is_no_rate(loss):
    with pytest.raises(UsageError, match=r"loss.*: "):
        probability(MODEL, loss=loss)


@pytest.mark.parametrize(
    ("line", "code", "text"),
    [
        ("--loss 0", 0, "at loss 0"),
        ("", 1, "0.0199"),
        ("--at-most 0.02", 0, "PASSED"),
        ("--loss 0.01,0.1 --at-most 0.02", 1, "FAILED"),
        ("--at-most 0.02 --max-states 1", 3, "only bounds"),
    ],
)
def test_exit_code_compares_max_with_the_limit(line, code, text):
    done = run(line)
    assert (done.returncode, done.stderr) == (code, "")
    assert text in done.stdout
    assert all(len(row) <= 80 for row in done.stdout.splitlines() if "roamcheck " not in row)
    assert not [*Path().iterdir()]


@pytest.mark.parametrize(
    ("line", "text"),
    [
        *((f"--loss {rate}", "expected a rate") for rate in ("2", "nan", "101%", "0.1,", "1e-400")),
        ("--loss relay-", "put quotes"),
        ("--loss =0.1", "expected a key"),
        ("--loss 0.1 --loss relay=0.1", "every rate a key"),
        ("--loss nobody=0.1", "no node 'nobody'"),
        ("--at-most nan", "--at-most"),
        ("--radio reliable", "conflicts with --loss"),
        ("--plot odds.svg", "two or more loss rates"),
        ("--plot odds.svg --loss relay=0.1,0.2 --loss sink=0.1,0.2", "of one key"),
        ("--plot odds.png --loss 0.1,0.2", "ends in .svg"),
        ("--plot odds.svg --loss 0.1,0.2 --world both", "single world"),
        (f"--plot {__file__}/odds.svg --loss 0.1,0.2", "cannot write"),
    ],
)
def test_bad_input_gets_one_line(line, text):
    done = run(line)
    assert (done.returncode, done.stdout, done.stderr.count("\n")) == (2, "", 1)
    assert text in done.stderr


def test_json_has_a_line_for_each_rate():
    done = run("--loss relay->sink=0.1,0.5 --at-most 0.2 --json -")
    records = [*map(json.loads, done.stdout.splitlines())]
    assert [record["loss"] for record in records] == [{"relay→sink": 0.1}, {"relay→sink": 0.5}]
    assert [each["properties"]["arrives"]["verdict"] for each in records] == ["within", "above"]
    assert records[0]["format"] == "roamcheck-probability/1"


def test_interrupt_gives_sound_bounds_and_a_plot(monkeypatch):
    def interrupt(*_):
        raise KeyboardInterrupt

    monkeypatch.setattr("roamcheck.checker.probability.search.LossSearch.explore_layer", interrupt)
    done = run("--loss 0.1,0.5 --at-most 1 --plot odds.svg -v")
    assert done.returncode == 130
    assert ["arrives", "each", "[0,", "1]", "[0,", "1]", "within"] in cells(done.stdout)
    assert "only a bound" in Path("odds.svg").read_text()


def test_plot_is_logarithmic_has_room_for_zero_and_needs_no_matplotlib(monkeypatch):
    monkeypatch.setitem(sys.modules, "matplotlib", None)
    run("--loss sink=0.1,0,0.001,0.01 --plot odds.svg --set name=<b>&")
    svg = ElementTree.parse("odds.svg")
    [line] = (each for each in svg.iter(f"{SVG}polyline") if each.get("class") == "max")
    zero, *points = [[*map(float, point.split(","))] for point in line.get("points").split()]
    assert points[1] == pytest.approx([(a + b) / 2 for a, b in zip(*points[::2], strict=True)])
    assert zero[0] < points[0][0]
    assert zero[1] > points[0][1]
    texts = [text.text for text in svg.iter(f"{SVG}text")]
    assert {"loss rate of sink", "arrives", "0 at every rate: at_most_once"} <= {*texts}
    assert "<b>&" in texts[0]


@pytest.mark.parametrize("losses", ["0", "1"])
def test_check_points_to_probability_if_a_counterexample_loses_a_message(losses, monkeypatch):
    monkeypatch.setattr("roamcheck.app.cli.terminal.report.is_terminal", lambda: True)
    done = roamcheck("check", MODEL, "--losses", losses)
    assert ("`roamcheck probability`" in done.stderr) == (losses == "1")
