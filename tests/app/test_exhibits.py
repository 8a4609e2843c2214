"""The files for a paper, and the page of a comparison."""

import csv
import sys
from dataclasses import replace
from pathlib import Path
from xml.etree import ElementTree

import pytest

from roamcheck.app.pages import exhibits
from roamcheck.app.pages.figures import costs_exhibit
from roamcheck.app.pages.sweeps.comparison import MAX_DRAWN, Section
from roamcheck.app.pages.sweeps.comparison_files import plot_measures, write_files
from roamcheck.checker.sweeps.comparison.result import Change, Comparison, Measure
from roamcheck.checker.sweeps.report.wording.matrix import CostPlot
from support.commands import roamcheck

pytest.importorskip("matplotlib")

NAME = "=<i>$\\x$_%é名"
RESULT = Comparison(
    "same",
    base="_base",
    protocol=NAME,
    measures=(
        Measure("failing", "runs that fail", "%", 1200, 47.0, 46.25, -0.75, 0.8),
        Measure("messages", "messages per run", "messages", 300, 32.9, 39.5, 6.6, 2.0),
    ),
    assumptions=("2–6 brokers",),
)


@pytest.mark.parametrize(
    ("text", "escaped"),
    [
        ("#$%&_{}", r"\#\$\%\&\_\{\}"),
        ("\\~^", r"\textbackslash{}\textasciitilde{}\textasciicircum{}"),
        ("<|>", r"\textless{}\textbar{}\textgreater{}"),
        ("[1]*", "{[}1{]}{*}"),
        ("a---b''", "a-{}-{}-b'{}'"),
        ("ée\u0301ß", r"\'{e}\'{e}\ss{}"),
        ("a→b=-1", r"a$\rightarrow$b=$-$1"),
        ("名", "{[U+540D]}"),
        ("a\nb", r"a\textbackslash{}nb"),
    ],
)
def test_a_name_stays_text_in_latex(text, escaped):
    assert exhibits.latex_text(text) == escaped


@pytest.mark.parametrize("name", ["=1+1", "+1", "-1", "@SUM(A1)", " =1"])
def test_a_name_stays_text_in_a_spreadsheet_and_a_number_stays_a_number(name):
    text = exhibits.csv_table([[name, -1, -0.25, None, 'a,"b"']])
    assert next(csv.reader([text])) == [f"'{name}", "-1", "-0.25", "", 'a,"b"']


def test_small_and_negative_numbers_are_typeset():
    text = exhibits.latex_table([[*"abcde"], [-1.26, 0.004, 1200, "-2", "2-3"]], "")
    assert "$-$1.3 & 0.004 & 1,200 & $-$2 & 2-3" in text


@pytest.mark.filterwarnings("error")
def test_a_comparison_has_reproducible_files_with_its_names_as_text(tmp_path):
    files = {path.name: path.read_bytes() for path in write_files(RESULT, tmp_path)}
    assert {*files} == {f"compare.{kind}" for kind in ("html", "csv", "tex", "pdf", "caption.txt")}
    assert files["compare.pdf"].startswith(b"%PDF")
    assert b"/Type3" not in files["compare.pdf"]
    assert b"/Subtype /Image" not in files["compare.pdf"]
    assert files["compare.tex"].isascii()
    assert b"=<i>" not in files["compare.html"]
    row = next(csv.DictReader(files["compare.csv"].decode().splitlines()))
    assert (row["difference"], row["variant_name"]) == ("-0.75", f"'{NAME}")
    assert files == {path.name: path.read_bytes() for path in write_files(RESULT, tmp_path)}


def test_the_costs_have_a_row_for_each_point():
    plot = CostPlot("messages per write", "nodes", ["no faults"], {"mine": {2: 3.0, 3: 7.5}})
    text = exhibits.csv_table(costs_exhibit(plot).table)
    assert text == "model,nodes,messages per write\nmine,2,3\nmine,3,7.5\n"


def test_the_legend_has_both_names_and_the_assumptions():
    svg = ElementTree.fromstring(exhibits.inline_svg(lambda: plot_measures(RESULT)))
    for text in (NAME, "_base", "2–6 brokers"):
        assert text in "".join(svg.itertext())


def test_a_comparison_without_measures_has_every_file(tmp_path):
    assert len(write_files(replace(RESULT, verdict="undecided", measures=()), tmp_path)) == 5


def test_without_matplotlib_only_the_figure_is_missing(tmp_path, monkeypatch, caplog):
    (tmp_path / "compare.pdf").write_text("of an earlier run")
    monkeypatch.setitem(sys.modules, "matplotlib", None)
    paths = write_files(RESULT, tmp_path)
    assert {*paths} == {*tmp_path.glob("[!.]*")} - {tmp_path / "previous-1"}
    assert (tmp_path / "previous-1" / "compare.pdf").read_text() == "of an earlier run"
    assert {path.suffix for path in paths} == {".html", ".csv", ".tex", ".txt"}
    assert caplog.text.count("matplotlib:") == 1


def test_only_the_first_traces_are_drawn_and_each_has_its_command(tmp_path):
    roamcheck("check", "client-then-broker", "--property=delivered", cwd=tmp_path)
    trace = str(next(tmp_path.rglob("*.jsonl")))
    change = Change("mine", False, "delivered", 9, "two moves", trace, ("replay", trace))
    html = Section("broken", "Breaks", [change] * (MAX_DRAWN + 2), "mft-pubsub").render(Path())
    assert html.count('class="chart"') == MAX_DRAWN
    assert html.count("roamcheck replay") == MAX_DRAWN + 2
