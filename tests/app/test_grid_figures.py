"""The figures and tables of delivery and of failures, over a grid of workloads."""

import csv
import json
import shutil
from pathlib import Path

import pytest

from roamcheck.app.pages import curves, exhibits, grid_figures
from roamcheck.app.pages.sweeps.delivery import render_delivery
from roamcheck.checker.sweeps.report.summaries.kinds import DeliverySummary, HuntSummary
from roamcheck.checker.sweeps.report.wording import delivery as wording
from roamcheck.checker.sweeps.report.wording.delivery_table import delivery_table
from support.commands import roamcheck

pytest.importorskip("matplotlib")
OLD_SWEEP = Path(__file__).parents[1] / "compat" / "samples" / "0.12.0" / "loss"
BOTH = "--protocol=mft-pubsub --protocol=mft-pubsub-r --readings=printed --readings=amended"


def swept(folder, options):
    done = roamcheck("sweep", *options.split(), "--master=none", "--out=d", cwd=folder)
    assert done.returncode in (0, 1, 3), done.stderr
    return json.loads(roamcheck("report", "d", "--json=-", cwd=folder).stdout), done.stdout


@pytest.fixture(scope="module")
def grid(tmp_path_factory):
    sizes = "--brokers=1,2-3 --subscribers=1,2 --moves=1 --events=3 --loss=0,5% --seeds=6"
    record, printed = swept(tmp_path_factory.mktemp("grid"), f"{BOTH} {sizes}")
    return DeliverySummary(record), printed


def point(value, curve="a", **place):
    return curves.Point(curve, place, "delivered (%)", curves.Estimate(value))


def test_a_protocol_is_drawn_once_if_it_ignores_the_readings(grid):
    exhibit = grid_figures.delivery_exhibit(grid[0])
    drawn = {row[0] for row in exhibit.typeset[1:]}
    assert drawn == {"mft-pubsub readings=printed", "mft-pubsub readings=amended", "mft-pubsub-r"}
    assert {text.get_text() for text in exhibit.plot().legends[0].texts} == drawn
    assert len({row[0] for row in exhibit.table[1:]}) == 4


def test_the_terminal_has_both_costs_and_names_the_cell_of_its_closing_block(grid):
    summary, printed = grid
    assert "amended is our protocol" in printed
    assert "brokers=2-3 subscribers=2" in printed.partition("MEASURED")[2]
    for key in ("event_messages", "control_messages"):
        assert "{median:.0f} ({low}–{high})".format(**summary.cells[-1][key]) in printed


def test_a_grid_has_one_table(grid):
    summary, printed = grid
    _, *rows = delivery_table(summary).texts()
    assert len(rows) == 3 * 2 * 2 * 2
    assert printed.count("delivered (%)") == 1


def test_the_caption_names_what_was_varied_and_what_is_missing(grid, monkeypatch):
    monkeypatch.setattr(grid_figures, "MAX_PANELS", 1)
    caption = grid_figures.delivery_exhibit(DeliverySummary(grid[0], missing_seeds=1)).caption
    varied = "brokers 1 or 2-3", "subscribers 1 or 2", "0% or 5% silent loss"
    assert all(word in caption for word in ("amended", "claims", "missing", "omitted", *varied))


def bars(axes):
    """Return each interval that a panel draws, as (x, low, high)."""
    return [
        (x, low, high) for each in axes.collections for (x, low), (_, high) in each.get_segments()
    ]


def test_each_point_has_an_interval_clear_of_the_frame_and_of_the_others(grid):
    assert any(cell["overall"]["ratio"] == 1 for cell in grid[0].cells)
    cells = [cell for cell in grid[0].cells if cell["workload"] == grid[0].cells[-1]["workload"]]
    table = delivery_table(DeliverySummary(grid[0], cells=cells))
    for axes in curves.plot_points(grid_figures.delivery_points(table)).axes:
        left, right = axes.get_xlim()
        margin = (right - left) / 100
        places = {x for x, *_ in bars(axes)}
        assert len(places) == len(table.distinct_lines())
        assert all(left + margin < x < right - margin for x in places)


def test_a_long_interval_is_cut_and_labelled_instead_of_flattening_the_curve():
    estimates = {"0": curves.Estimate(185, 162, 7546), "10": curves.Estimate(168, 138, 213)}
    points = [curves.Point("a", {"loss": x}, "messages", each) for x, each in estimates.items()]
    (axes,) = curves.plot_points(points).axes
    top = axes.get_ylim()[1]
    assert 213 < top < 2 * 185
    assert bars(axes) == [(0, 162, top), (10, 138, 213)]
    assert [text.get_text() for text in axes.texts] == ["↑ 7,546"]


def test_the_page_has_the_terminals_answer_before_its_limits(grid):
    summary, printed = grid
    page = render_delivery("d", summary)
    assert f"<h1>Measured: {wording.delivery_ending(summary).headline}</h1>" in page
    share = delivery_table(summary).lines[-1].entries["delivered (%)"].text
    assert share in printed.partition("MEASURED")[2]
    assert page.index(share) < page.index("<table") < page.index("<h2>Limits")


def test_a_legend_never_calls_a_design_protocol(tmp_path):
    examples = Path(__file__).parents[2] / "examples"
    shutil.copy(examples / "classes" / "pubsub.py", tmp_path / "mine.py")
    record, _ = swept(tmp_path, "mine.py --brokers=1,2 --seeds=1 --workers=1")
    (legend,) = grid_figures.failures_exhibit(HuntSummary(record)).plot().legends
    assert [text.get_text() for text in legend.texts] == ["mine"]

    shutil.rmtree(tmp_path / "d")
    shutil.copy(examples / "variants" / "no_drop.py", tmp_path / "protocol.py")
    options = "--brokers=1 --moves=0 --events=1 --loss=0 --seeds=1 --workers=1"
    record, _ = swept(tmp_path, f"mine.py:protocol --protocol=protocol.py {options}")
    (legend,) = grid_figures.delivery_exhibit(DeliverySummary(record)).plot().legends
    assert [text.get_text() for text in legend.texts] == ["mft-pubsub+protocol", "mine.py"]


@pytest.mark.parametrize("rates", [["0"], ["0", "0.001"], [*map(str, range(0, 90, 3))]])
def test_no_axis_shows_negative_loss(rates):
    (axes,) = curves.plot_points([point(100, loss=rate) for rate in rates]).axes
    assert {label.get_text() for label in axes.get_xticklabels()} <= {*rates}
    assert all((axes.get_xlabel(), axes.get_ylabel()))


def test_sizes_are_joined_in_ascending_order():
    (axes,) = curves.plot_points([point(n, brokers=str(n)) for n in (16, 4, 8)]).axes
    assert axes.lines[0].get_xydata().tolist() == [[4, 4], [8, 8], [16, 16]]


def test_a_note_stays_in_its_latex_comment():
    text = exhibits.latex_table([["a"], [1]], "caption", ["x\n\\one\r\\two^^M\u2028\\three"])
    _, comment, following, *_ = text.splitlines()
    assert comment.startswith("% ")
    assert "three" in comment
    assert "^" not in comment
    assert following.startswith(r"\providecommand")


def test_an_older_sweep_shows_all_its_messages():
    summary = DeliverySummary(json.loads(roamcheck("report", OLD_SWEEP, "--json=-").stdout))
    labels = [axes.get_ylabel() for axes in grid_figures.delivery_exhibit(summary).plot().axes]
    assert labels == ["events delivered (%)"]
    assert "messages" in delivery_table(summary).columns


def test_failures_count_the_runs_that_made_each_move(tmp_path):
    options = "--protocol=mft-pubsub-r --brokers=3 --moves=3 --seeds=6"
    record, _ = swept(tmp_path, f"{options} --kinds=merge --kinds=link-down,merge")
    exhibit = grid_figures.failures_exhibit(HuntSummary(record))
    alone, both = (hunt["runs_with_move"] for hunt in record["hunts"])
    assert 0 < alone["merge"] < 6
    rows = csv.DictReader(exhibits.csv_table(exhibit.table).splitlines())
    counts = [f"{alone['merge']}", f"{both['link-down']}, {both['merge']}"]
    assert [row["runs with the move"] for row in rows] == counts
    assert [label.get_text() for label in exhibit.plot().axes[0].get_xticklabels()] == [
        f"merge ({alone['merge']})",
        f"link-down ({both['link-down']}),\nmerge ({both['merge']})",
    ]
    assert len(exhibit.caption.split()) <= 60
    assert any("world real" in note for note in exhibit.notes)


def test_the_caption_gives_the_only_rate_beside_several_bursts(tmp_path):
    options = "--protocol=mft-pubsub-r --brokers=2 --moves=1 --events=1 --seeds=1"
    record, _ = swept(tmp_path, f"{options} --loss=30% --loss=burst=off,4")
    assert "30% silent loss" in grid_figures.delivery_exhibit(DeliverySummary(record)).caption


def test_a_panel_gives_its_loss_with_a_unit():
    points = [point(50, brokers=size, loss=rate) for size in "345" for rate in ("0", "5")]
    assert [axes.get_title() for axes in curves.plot_points(points).axes] == ["0% loss", "5% loss"]


def test_a_panel_of_failures_names_the_failure_and_its_legend_the_reading(tmp_path):
    options = "--protocol=mft-pubsub --reading=hop-test=listed --property=delivered"
    record, _ = swept(tmp_path, f"{options} --brokers=3,4 --moves=12 --seeds=12")
    exhibit = grid_figures.failures_exhibit(HuntSummary(record))
    figure = exhibit.plot()
    titles = [axes.get_title() for axes in figure.axes]
    assert titles == ["any failure", "event not delivered", grid_figures.UNTESTED]
    assert [text.get_text() for text in figure.legends[0].texts] == ["mft-pubsub hop-test=listed"]
    assert "hop-test=listed" in exhibit.caption
    assert "delivered" in {row[2] for row in exhibit.table}  # scripts read the property's name
    assert exhibit.typeset[2][1] == "delivered: event not delivered"
    roamcheck("report", "d", "--html=page.html", cwd=tmp_path)
    assert "<td>delivered: event not delivered</td>" in (tmp_path / "page.html").read_text("utf-8")


@pytest.mark.parametrize(
    "options",
    [
        "--protocol=mft-pubsub --brokers=2,3 --moves=2 --seeds=1",
        "--protocol=mft-pubsub --brokers=2 --moves=1 --events=1 --loss=0 --seeds=1",
        "client-migration",
    ],
    ids=["hunt", "delivery", "scenario"],
)
def test_every_figure_and_caption_names_each_reading(tmp_path, options):
    readings = "split-horizon=on", "hop-test=listed"
    swept(tmp_path, " ".join([options, *(f"--reading={each}" for each in readings)]))
    roamcheck("report", "d", "--figures=f", "--html=f/page.html", cwd=tmp_path)
    paths = [path for kind in ("svg", "txt", "html") for path in tmp_path.glob(f"f/*.{kind}")]
    assert len(paths) >= 3
    assert [p.name for p in paths if not all(r in p.read_text("utf-8") for r in readings)] == []


def test_delivery_and_messages_each_keep_to_a_column():
    points = [
        curves.Point("a", {"brokers": brokers, "loss": loss}, measure, curves.Estimate(1))
        for brokers in "468"
        for loss in "012"
        for measure in ("delivered (%)", "messages")
    ]
    panels = curves.plot_points(points).axes
    places = {(each.get_ylabel(), each.get_subplotspec().colspan.start) for each in panels}
    assert places == {("delivered (%)", 0), ("messages", 1)}


@pytest.mark.parametrize(
    ("entry", "rate", "texts"),
    [
        ({"radio": "silent"}, 0.2, [wording.UNREPORTED]),
        ({"radio": "detected"}, 0.2, [wording.UNREPORTED]),
        ({"radio": "detected"}, 0, []),
        ({"reading_values": {"acknowledged-links": "on"}}, 0.2, [wording.REPEATED]),
        ({"radio": "silent", "is_model": True}, 0.2, [wording.UNREPORTED]),
        ({"radio": "detected", "is_model": True}, 0.2, [wording.RETURNED]),
    ],
)
def test_the_closing_block_says_what_becomes_of_control_messages(grid, entry, rate, texts):
    entries = [each | entry for each in grid[0].asked["configurations"]]
    asked = {"configurations": entries, "rates": [rate], "pause": 1, "model_notes": []}
    ending = wording.delivery_ending(DeliverySummary(grid[0], asked=grid[0].asked | asked))
    assert [fact.text for fact in ending.facts if fact.label == "control"] == texts


def test_the_verdicts_of_several_models_are_exported(tmp_path):
    for name, protocol in ("one", "mft-pubsub"), ("two", "mft-pubsub-r"):
        text = f"from roamcheck import pubsub\nprotocol = pubsub.bundled({protocol!r})\n"
        (tmp_path / f"{name}.py").write_text(text)
    sizes = "--set=kinds=client-move --set=brokers=2 --set=moves=1 --set=topics=a"
    swept(tmp_path, f"one.py two.py {sizes} --workers=1")
    roamcheck("report", "d", "--master=none", "--figures=f", cwd=tmp_path)
    rows = csv.DictReader((tmp_path / "f/verdicts-by-model.csv").read_text().splitlines())
    verdicts = [(row["model"], row["no_duplicate"], row["in_order"]) for row in rows]
    assert verdicts == [("one", "holds", "reordered"), ("two", "holds", "reordered")]
    assert (tmp_path / "f/costs-1.csv").exists()
