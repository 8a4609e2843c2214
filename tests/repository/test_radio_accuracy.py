"""The findings state the radio simulation's distance from the published data correctly."""

import inspect
import re
import sqlite3
from contextlib import closing
from pathlib import Path

import published_data
import pytest
from doc_parts import accuracy
from doc_parts.tables import load_results

from roamcheck.simulator.radio.parameters import RadioParameters
from roamcheck.simulator.radio.published import AODV, MFT_PUBSUB
from support.commands import roamcheck


def test_findings_list_every_fitted_or_inferred_parameter() -> None:
    source = inspect.getsource(RadioParameters)
    fitted = re.findall(r"^    (\w+):.*; (?:fitted|inferred)", source, re.MULTILINE)
    assert set(fitted) == accuracy.FITTED.keys()


def test_the_stored_counts_of_pub_and_rep_add_up_to_the_published_deliveries() -> None:
    for cell in load_results("published_data")["replays"]:
        received = MFT_PUBSUB[cell["configuration"], int(cell["speed"])].received
        published = cell["published"]
        assert published["pub"] + published["rep"] == pytest.approx(received, abs=0.1)
        assert published["sent"] < received or cell["configuration"] not in ("C16", "C32")


@pytest.mark.parametrize(
    ("results", "protocol"),
    [
        ("evaluation", "mft-pubsub"),
        ("evaluation", "mft-pubsub-r"),
        ("evaluation", "aodv"),
        ("evaluation-acks", "mft-pubsub-r"),
    ],
)
def test_simulator_still_gives_a_stored_run(results: str, protocol: str, tmp_path: Path) -> None:
    cell = {"configuration": "C4", "speed": "2", "protocol": protocol}
    (stored,) = [row for row in load_results(results) if cell.items() <= row.items()]
    command = f"simulate C4 --speed 2 --seeds 1 --protocol {protocol}"
    if results == "evaluation-acks":
        command += " --set publisher_acks=1 --set replay_acks=1"
    printed = roamcheck(*command.split(), cwd=tmp_path).stdout
    _delivered, overall = re.search(r"median +(\S+)% +\S+ +(\S+)%", printed).groups()
    assert float(overall) == pytest.approx(100 * stored["overall_rates"][0], abs=0.06)


def test_published_counts_are_those_of_the_subscribers_of_one_cell() -> None:
    with closing(sqlite3.connect(":memory:")) as database:
        database.executescript("""
            CREATE TABLE simulation (ID, algorithm, nodes, speed);
            CREATE TABLE results (simulationID, PUB, REP, MACSent);
            INSERT INTO simulation VALUES
                (1, 'MFTPubSub', 6, 2), (2, 'aodv', 6, 2), (3, 'MFTPubSub', 6, 4);
            INSERT INTO results VALUES
                (1, NULL, NULL, 700), (1, 10, 0, 11), (1, 20, 4, 23), (2, 0, 0, 9), (3, 5, 5, 5);
        """)
        summary = published_data.summarize(published_data.published_runs(database, "C2", "2"))
    assert [summary[key] for key in ("pub", "rep", "sent", "without_rep")] == [15, 2, 17, 0.5]


def test_published_ranking_is_as_the_findings_describe_it() -> None:
    ahead = [cell for cell in AODV if MFT_PUBSUB[cell].received > AODV[cell].received]
    assert len(ahead) == 13
    for (name, speed), aodv in AODV.items():
        pubsub = MFT_PUBSUB[name, speed]
        assert pubsub.rate > aodv.rate
        assert (name, speed) in ahead or name not in ("C4", "C16")
        assert pubsub.delay < aodv.delay or name not in ("C16", "C32")
        assert aodv.sent > 10 * pubsub.sent or name == "C2"
