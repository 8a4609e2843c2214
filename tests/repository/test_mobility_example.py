"""examples/variants/mobility.py writes the logs that arithmetic predicts, or refuses its input."""

import gzip
import runpy
import sys
from operator import itemgetter
from pathlib import Path

import pyarrow.parquet as pq
import pytest

from roamcheck.checker.mobility.timelines import read_logs
from support.commands import roamcheck

SCRIPT = str(Path(__file__).parents[2] / "examples" / "variants" / "mobility.py")
# In each, a node waits at (10, 10) for 10 s, and then walks at 2 m/s to (90, 10).
WALKS = {
    "a.movements": "0 10 10 10 10 10 50 90 10\n",
    "3d.movements.gz": "#3D\n0 10 10 0 10 10 10 0 50 90 10 7\n",
    "a.ns_movements": "$node_(0) set X_ 10\n$node_(0) set Y_ 10\n$node_(0) set Z_ 0\n"
    '$god_ set-dist 0 1 2\n$ns_ at 20 "$node_(0) setdest 90 10 2"\n'
    '$ns_ at 10 "$node_(0) setdest 40 10 2"\n',
}


@pytest.fixture
def convert(tmp_path, monkeypatch):
    def convert(options):
        monkeypatch.setattr(sys, "argv", [SCRIPT, "logs", *options.split()])
        runpy.run_path(SCRIPT, run_name="__main__")
        return [*read_logs(Path("logs")).values()]

    monkeypatch.chdir(tmp_path)
    return convert


@pytest.mark.parametrize("name", WALKS)
def test_a_node_leaves_its_broker_when_it_crosses_the_border(convert, name):
    content = WALKS[name].encode()
    Path(name).write_bytes(gzip.compress(content) if name.endswith(".gz") else content)
    [log] = convert(f"--read {name} --side 100 --cells 2 --gap 1.5")
    assert log.steps == [(30, ("detach", "s1", "")), (31.5, ("attach", "s1", "b3"))]
    assert (log.clients, log.seconds) == ({"s1": "b1"}, 50)


@pytest.mark.parametrize("gap", [0, 2])
def test_faster_walkers_make_more_hand_overs(convert, gap):
    slow, fast = (convert(f"--files 3 --speed {speed} --gap {gap}") for speed in (1, 10))
    assert all(0 < 3 * len(a.steps) < len(b.steps) for a, b in zip(slow, fast, strict=True))


@pytest.mark.parametrize("x", ["nan", "inf", "1e12", "-1e300", "east"])
@pytest.mark.parametrize("name", ["a.movements", "a.ns_movements"])
def test_an_absurd_coordinate_is_refused_with_its_line(convert, capsys, name, x):
    Path(name).write_text("# a comment\n" + WALKS[name].replace("10", x, 1))
    with pytest.raises(SystemExit, match="2"):
        convert(f"--read {name}")
    assert f"{name}:2:" in capsys.readouterr().err
    assert not Path("logs").exists()


def test_older_logs_are_not_mixed_with_new_ones(convert, capsys):
    convert("--files 2")
    with pytest.raises(SystemExit, match="2"):
        convert("--files 1")
    assert "001.csv" in capsys.readouterr().err


def test_pre_fetching_cuts_a_hand_over_to_a_neighbour_to_one_round_trip(tmp_path):
    (tmp_path / "a.csv").write_text("0,y,x,broker\n0,p1,x\n0,a,x\n1,a,OFF\n900,a,y\n")
    options = "--set radius=0,1 --mobility a.csv --hop 1 --loss 0 --events 1 --seeds 1"
    local = "--master none --workers 1 --out out.d"
    protocol = Path(SCRIPT).with_name("prefetch.py")
    done = roamcheck("sweep", "--protocol", protocol, *f"{options} {local}".split(), cwd=tmp_path)
    assert done.returncode == 0, done.stderr
    rows = sorted(pq.read_table(tmp_path / "out.d" / "jobs").to_pylist(), key=itemgetter("label"))
    plain, prefetched = (dict(row["measures"])["hand-over (s)"] for row in rows)
    assert prefetched == [1, 2]
    assert plain[1] > 2
