"""An association log gives the same moves however it was saved, or is refused with its line."""

import re

import pytest

from roamcheck.checker.clock import Timeline
from roamcheck.checker.mobility import rows, timelines
from roamcheck.nodes.errors import UsageError

CLEAN = "time,node,broker\n0,phone,Hall 10\n12.5,phone,OFF\n14,phone,Hall 2\n"
WALK = Timeline(
    parents={"b1": None, "b2": None},
    clients={"s1": "b2"},
    steps=[(12.5, ("detach", "s1", "")), (14, ("attach", "s1", "b1"))],
    seconds=14,
)
TREE = "0,b2,b1,broker\n0,b3,b2,broker\n0,s1,b1\n"


@pytest.fixture
def read(tmp_path):
    def read(text):
        path = tmp_path / "log.csv"
        path.write_bytes(text.encode())
        return timelines.read_logs(path)[path]

    return read


SAVED = {
    "clean": CLEAN,
    "no header": CLEAN.partition("\n")[2],
    "Windows": "\ufeff" + CLEAN.replace("\n", "\r\n"),
    "decimal commas": "sep=;\n" + CLEAN.replace(",", ";").replace(".", ","),
    "tabs": CLEAN.replace(",", "\t"),
    "spaces": CLEAN.replace("Hall ", "Hall").replace(",", "  "),
    "captions": "Campus Wi-Fi, first day\n\n# by the controller\n" + CLEAN + ",,\n",
    "joined files": CLEAN + CLEAN,
    "JSON": '{"site": "a", "days": [1, 2]}\n' + CLEAN,
    "foreign titles": CLEAN.replace("time,node,broker", "Zeit,Gerät,Ort"),
    "empty broker": CLEAN.replace("OFF", ""),
    "R's empty broker": CLEAN.replace("OFF", "NA"),
    "other columns, newest first": ",AP_MAC,rssi,ClientMac,Timestamp\n0,Hall 2,-60,a,1400000014\n"
    "1,off,,a,1400000012.5\n2,Hall 10,-71,a,1400000000\n",
    "time zones": "2027-03-28T01:59:50+01:00,a,Hall 10\n2027-03-28T03:00:02.5+02:00,a,\n"
    "2027-03-28T01:00:04Z,a,Hall 2\n",
}


@pytest.mark.parametrize("text", SAVED.values(), ids=SAVED)
def test_a_log_gives_the_same_moves_however_it_was_saved(read, text):
    assert read(text) == WALK


@pytest.mark.parametrize(
    ("first", "last"),
    [
        ("31/01/2027 23:59", "01/02/2027 00:01"),
        ("1/31/2027 11:59:00 PM", "2/1/2027 12:01:00 AM"),
        ("01.02.2027 23:59:00", "02.02.2027 00:01:00"),
        ("01/02/2027 10:00", "01/02/2027 10:02"),  # either reading gives two minutes
    ],
)
def test_a_spreadsheets_dates_are_read_if_they_have_one_meaning(read, first, last):
    assert read(f"{first},a,x\n{last},a,y\n").seconds == 120


def test_brokers_move_only_where_their_role_is_stated(read):
    log = read(TREE + "1,b3,b1,broker\n2,b2,OFF,broker\n3,b2,b3,broker\n")
    assert log.parents == {"b1": None, "b2": "b1", "b3": "b2"}
    moves = [("migrate", "b3", "b1"), ("link-down", "b2", "b1"), ("merge", "b2", "b3")]
    assert log.steps == [*enumerate(moves, 1)]


def test_a_stated_role_overrides_a_name(read):
    log = read("0,p1,1,subscriber\n0,sensor,2,publisher\n0,1,2,subscriber\n5,1,2,subscriber\n")
    assert log.clients == {"p1": "b2", "s1": "b2", "s2": "b1"}


def test_a_subscriber_whose_first_row_is_off_is_away_until_it_joins(read):
    assert read("0,a,OFF\n5,a,x\n").steps == [
        (0, ("detach", "s1", "")),
        (5, ("attach", "s1", "b1")),
    ]


@pytest.mark.parametrize(
    ("text", "line", "cause"),
    [
        ("soon,s1,b2\n" + TREE, 1, "expected seconds"),
        (TREE + "nan,s1,b2", 4, "expected seconds"),
        (TREE + "5,,b2", 4, "expected time,node,broker"),
        (TREE + "5,s1,#N/A", 4, "expected time,node,broker"),
        (TREE + "5,s1,b2,-60", 4, "expected a role"),
        (TREE + "5,b3,b1", 4, "may be a broker or a subscriber"),
        (TREE + "5,p1,b1\n5,p3,b1", 4, "may be a publisher or a subscriber"),
        (TREE + "5,s1,b1,publisher", 4, "a subscriber before"),
        (TREE + "5,p1,b1\n6,p1,b2", 5, "cannot move"),
        (TREE + "0,p1,b1\n0,p2,b1\n5,z,b1,publisher", 6, "at most two"),
        (TREE + "5,b1,b3,broker", 4, "its own subtree"),
        (TREE + "5,s1,b4", 4, "one tree"),
        (TREE + "5,S1,b2", 4, "spell it one way"),
        (TREE + "5,s1,b2\n5,s1,b3", 5, "line 4 puts"),
        (TREE + "5,s1,b2\n5,s1,OFF", 5, "line 4 puts"),
        (TREE + "5,s1,Rack #A", 4, "may be one name"),
        (TREE + "2027-01-31 10:00,s1,b2", 4, "the first row has seconds"),
        (TREE + "1400000000,s1,b2", 4, "days after line 1"),
        (TREE + '"1,200",s1,b2', 4, "two readings"),
        ("1400000000000,a,x\n1400000005000,a,y", 1, "count seconds"),
        ("41652.416667,a,x\n41652.418056,a,y", 1, "spreadsheet's days"),
        ("01/02/2027 10:00,a,x\n02/02/2027 10:00,a,y", 1, "the day or the month"),
        ("time,client,AP,event\n0,a,x,join\n5,a,x,leave", 1, '"event" may change'),
        ("time_ms,client,AP\n0,a,x\n5,a,y", 1, '"time_ms" may change'),
        ("client,AP,start,end\na,x,0,5", 1, "may be the time"),
    ],
)
def test_an_ambiguous_or_impossible_log_is_refused_with_its_line(read, text, line, cause):
    with pytest.raises(UsageError, match=rf"log\.csv:{line}: .*{re.escape(cause)}"):
        read(text)


def test_a_folder_gives_its_tables_in_order_and_within_one_limit(tmp_path, monkeypatch):
    for name in "day10.csv", "day2.CSV", "._day2.csv", "README.txt":
        (tmp_path / name).write_text(CLEAN)
    assert [path.name for path in timelines.read_logs(tmp_path)] == ["day2.CSV", "day10.csv"]
    for module, limit in (timelines, 5), (rows, 2):
        monkeypatch.setattr(module, "MAX_ROWS", limit)
        with pytest.raises(UsageError, match=f"over {limit} rows"):
            timelines.read_logs(tmp_path)
