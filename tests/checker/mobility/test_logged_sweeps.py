"""`sweep --mobility` makes the moves of its logs, at their times."""

import pyarrow.parquet as pq
import pytest

from roamcheck.app.api import ask
from roamcheck.app.sweeping import plan_of
from roamcheck.nodes.errors import UsageError
from support.commands import roamcheck

LINE = "0,b2,b1,broker\n0,b3,b2,broker\n0,sensor,b1,publisher\n"
OPTIONS = "--protocol mft-pubsub-r --hop 0.01 --loss 0 --master none --workers 1"


def sweep(folder, options, base=OPTIONS):
    return roamcheck("sweep", *base.split(), "--out", "out.d", *options.split(), cwd=folder)


def rows_of(folder, options):
    done = sweep(folder, options)
    assert done.returncode == 0, done.stdout + done.stderr
    return pq.read_table(folder / "out.d" / "jobs").to_pylist()


def test_every_event_takes_one_hop_for_each_link_from_the_logs_only_publisher(tmp_path):
    (tmp_path / "a.csv").write_text(LINE + "0,phone,b3\n1000,phone,b3\n")
    for row in rows_of(tmp_path, "--mobility a.csv --events 5 --seeds 4"):
        assert dict(row["measures"])["delay (s)"] == pytest.approx([5, 5 * 3 * 0.01])


def test_seeds_take_a_folders_logs_in_turn_and_paths_are_an_axis(tmp_path):
    (tmp_path / "walks").mkdir()
    (tmp_path / "walks" / "1.csv").write_text("0,a,x\n5,a,y\n")
    (tmp_path / "walks" / "2.csv").write_text(LINE + "0,a,b1\n1,b,b1\n2,b3,b1,broker\n3,a,OFF\n")
    rows = rows_of(tmp_path, "--mobility walks --mobility walks/1.csv --seeds 4")
    sizes = {
        (dict(row["workload"])["mobility"], row["seed"] % 2, row["brokers"], row["subscribers"])
        for row in rows
    }
    alone = {("walks/1.csv", parity, 2, 1) for parity in (0, 1)}
    assert sizes == {("walks", 0, 2, 1), ("walks", 1, 3, 2), *alone}


def test_resuming_notices_an_edit_but_not_another_way_of_saving(tmp_path):
    log = tmp_path / "a.csv"
    log.write_text("0,a,x\n5,a,y\n")
    assert len(rows_of(tmp_path, "--mobility a.csv --seeds 4")) == 4
    log.write_text("time;node;broker\n0;a;x\n5;a;y\n")
    assert len(rows_of(tmp_path, "--mobility a.csv --resume --seeds 5")) == 5
    log.write_text("0,a,x\n6,a,y\n")
    done = sweep(tmp_path, "--mobility a.csv --resume --seeds 6")
    assert done.returncode == 2
    assert "logs in a.csv" in done.stderr


@pytest.mark.parametrize(
    ("options", "cause"),
    [
        ("--loss 0", "needs --hop"),
        ("--hop 1", "needs --loss"),
        ("--hop 1 --loss 0 --brokers 3", "--brokers conflicts"),
        ("--hop 1 --loss 0 --mobility absent.csv", "absent.csv: cannot be read"),
        ("--hop 1 --loss 0 --mobility wide.csv", "wide.csv: has 129 brokers"),
        ("--hop 1 --loss 0 --protocol simple-routing", "has no move client-move"),
    ],
)
def test_a_sweep_that_cannot_follow_the_log_is_refused(tmp_path, options, cause):
    (tmp_path / "a.csv").write_text("0,a,x\n5,a,y\n")
    (tmp_path / "wide.csv").write_text("".join(f"{n},a,x{n}\n" for n in range(129)))
    done = sweep(tmp_path, options, base="--mobility a.csv --master none")
    assert done.returncode == 2
    assert cause in done.stderr


def test_python_takes_paths_as_the_command_does(tmp_path):
    log = tmp_path / "a.csv"
    log.write_text("0,a,x\n5,a,y\n")

    def asked(mobility):
        return plan_of(ask("sweep", [], {"mobility": mobility, "hop": 1, "loss": 0})).asked

    assert asked(log) == asked([str(log)])
    assert asked(log)["mobility"] == {"a.csv": {"logs": ["a.csv"], "draws_trees": True}}
    with pytest.raises(UsageError, match="expected the path"):
        asked(3)
