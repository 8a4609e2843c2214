"""The size of a level is an estimate until it ends, and its notes come ever more rarely."""

import pytest

from roamcheck.app.cli.terminal import report
from roamcheck.programs.searches.deviations import progress
from roamcheck.programs.searches.deviations.levels import DeviationSearch


def level_one(done, known, known_at_first=100):
    search = DeviationSearch(2)
    search.level = 1
    search.done.update({0: 1, 1: done})
    search.known[1] = known
    search.known_at_first = known_at_first
    return search


@pytest.mark.parametrize(
    ("done", "known", "text"),
    [
        (3, 104, "3 of 104 executions known so far"),
        (50, 100, "50 of about 100 executions"),
        (50, 150, "50 of about 250 executions"),
        (50, 90, "50 of about 90 executions"),  # some plans were impossible
        (240, 240, "240 of about 240 executions"),
    ],
)
def test_the_total_learns_from_the_branching_so_far(done, known, text):
    assert progress.position(level_one(done, known)) == text


def test_the_notes_come_at_doubling_intervals_up_to_a_limit(monkeypatch, caplog):
    now = 0
    monkeypatch.setattr(progress, "monotonic", lambda: now)
    notes = progress.WorkloadNotes()
    search = level_one(50, 150)
    times = []
    while (now := now + 1) <= 1100:
        notes.log_if_due(search, longest=9)
        if len(caplog.messages) > len(times):
            times.append(now)
    assert times == [15, 30, 60, 120, 240, 480, 780, 1080]
    assert caplog.messages[1].endswith("level 1 of 2 has run 50 of about 250 executions; 30 s")


def test_the_bar_fits_80_columns_by_dropping_the_name(monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    text = "level 1, 120 of about 320 executions, 35 s"
    assert report.with_bar("jobs: ", text, 0.5) == f"jobs: ██████░░░░░░ {text}"
    assert report.with_bar("j" * 40, text, 0.5) == f"██████░░░░░░ {text}"
