"""What a report of delivery shows of models, and of sweeps that lack a column."""

import csv
import json
from pathlib import Path
from xml.etree import ElementTree

import pyarrow.parquet as pq
import pytest

from roamcheck.app.pages import exhibits, grid_figures
from roamcheck.app.pages.sweeps.delivery import render_delivery
from roamcheck.checker.sweeps.report.summaries.kinds import DeliverySummary
from roamcheck.checker.sweeps.report.wording import delivery as wording
from roamcheck.checker.sweeps.report.wording.delivery_table import MESSAGES, delivery_table
from support.commands import roamcheck

NAME = "=a+$x$_&b"
SIZES = "--brokers=1 --subscribers=1 --moves=0 --events=3 --loss=0 --seeds=2"
# At the third event, it delivers the second, and then the first one twice.
MODEL = """
from roamcheck import pubsub

class Broker(pubsub.Broker):
    def start(self):
        self.log = []

    def on_publish(self, event):
        self.log.append(event)
        if event.startswith("e3"):
            for each in (self.log[1], self.log[0], self.log[0], "phantom"):
                self.broadcast(self.clients, each)
        if len(self.log) > 500:
            self.log.pop(0)

class Subscriber(pubsub.Subscriber):
    def on_message(self, event):
        self.deliver(event)

protocol = pubsub.model(Broker, Subscriber, topics="a")
"""


def measure(folder, *words, sizes=SIZES):
    command = "sweep", *words, *sizes.split(), "--master=none", "--out=d", "--json=-"
    result = roamcheck(*command, cwd=folder)
    assert result.returncode == 0, result.stderr
    return DeliverySummary(json.loads(result.stdout))


@pytest.fixture(scope="module")
def summary(tmp_path_factory):
    folder = tmp_path_factory.mktemp("curves")
    (folder / f"{NAME}.py").write_text(MODEL)
    return measure(folder, f"{NAME}.py", "--protocol=mft-pubsub", "--pause=2.5")


def test_a_model_has_late_events_but_no_owed_ones(summary):
    protocol, model = summary["cells"]
    assert (protocol["is_model"], protocol["converged"]) == (False, 2)
    unknown = "owed", "owed_delivered", "of_owed", "converged", "stored"
    assert [model[key] for key in unknown] == [None] * 5
    entries = delivery_table(summary).lines[1].entries
    assert not {"of owed (%)", "converged (%)"} & {*entries}
    assert [entries[f"{name} per run"].text for name in ("duplicates", "reordered")] == ["1.00"] * 2


def test_the_ending_and_the_latex_comments_state_the_rules(summary):
    summary = DeliverySummary(summary, asked=summary["asked"] | {"kinds": ["client-move"]})
    for text in map(
        " ".join, (wording.limits(summary), grid_figures.delivery_exhibit(summary).notes)
    ):
        for rule in ("link loses nothing", "2.5 s", "is told of", "size of a message", "limit 500"):
            assert text.count(rule) == 1


def test_a_warning_names_its_model(summary):
    (warning,) = summary["warnings"]
    assert warning.startswith(f"{NAME}: ")


def test_the_name_of_a_model_stays_text(summary):
    pytest.importorskip("matplotlib")
    exhibit = grid_figures.delivery_exhibit(summary)
    _, row = csv.DictReader(exhibits.csv_table(exhibit.table).splitlines())
    assert (row["protocol"], row["late"], row["of owed (%)"]) == (f"'{NAME}", "1", "")
    assert r"=a+\$x\$\_\&b &" in exhibits.latex_table(exhibit.typeset, exhibit.caption)
    page = render_delivery("d", summary)
    assert NAME not in page
    start = page.rindex("<svg")
    texts = [*ElementTree.fromstring(page[start : page.rindex("</svg>")] + "</svg>").itertext()]
    assert NAME in texts
    assert "messages per run" in texts


def test_messages_are_split_only_without_a_model_and_the_caption_has_the_rule(summary, tmp_path):
    alone = measure(tmp_path)
    for record, count in (summary, 1), (alone, 2):
        table = delivery_table(record)
        assert len({*MESSAGES} & {*table.columns, *table.zeros}) == count
        caption = grid_figures.delivery_exhibit(record).caption
        assert ("carry one event" in caption) == (record is alone)
    assert [cell["sent_events"] for cell in summary.cells] == [None, None]


@pytest.mark.parametrize(
    ("options", "moves", "kinds"),
    [
        ("--brokers=2 --kinds=migrate", "0 moves", []),
        ("--brokers=1 --kinds=link-down,merge", "0 moves", []),
        ("--brokers=2 --kinds=migrate,link-down", "1–3 moves", ["link-down"]),
        ("--brokers=2 --kinds=link-down,merge", "4 moves", ["link-down", "merge"]),
    ],
)
def test_only_the_moves_that_were_made_are_reported(options, moves, kinds, tmp_path):
    record = measure(tmp_path, *options.split(), sizes="--moves=4 --events=1 --loss=0 --seeds=6")
    limits = " ".join(wording.limits(record))
    for text in record.workload, limits, grid_figures.delivery_exhibit(record).caption:
        assert f", {moves}, " in text
    assert wording.kinds_made(record.asked, record.cells) == kinds
    assert ("left out" in limits) == (kinds != record.asked["kinds"])


def test_the_ending_names_the_moves_that_a_protocol_removes(tmp_path):
    protocols = "--protocol=mft-pubsub", "--protocol=phoenix"
    record = measure(tmp_path, *protocols, sizes="--brokers=3 --events=1 --loss=0 --seeds=1")
    [note] = [fact for fact in wording.limits(record) if fact.label == "left out"]
    assert all(word in note for word in ("migrate", "link-down", "phoenix"))


def test_a_sweep_without_the_column_of_late_events_opens(tmp_path):
    (cell,) = measure(tmp_path)["cells"]
    for path in Path(tmp_path, "d", "jobs").glob("*.parquet"):
        pq.write_table(pq.read_table(path).drop_columns(["reordered", "move_counts"]), path)
    old = DeliverySummary(json.loads(roamcheck("report", "d", "--json=-", cwd=tmp_path).stdout))
    del cell["measures"]["reordered per run"]
    assert old["cells"] == [cell | dict.fromkeys(["reordered", "moves_made", "kinds_made"])]
    assert "reordered" not in grid_figures.delivery_exhibit(old).caption
