"""A very long trace words only the steps that it shows, and says what it leaves out."""

from dataclasses import replace

import pytest

from roamcheck import Inject, Network, Node, start
from roamcheck.app.pages import chart, page
from roamcheck.app.pages.builder import OMITTED_CHANGES, OMITTED_STATE
from roamcheck.app.pages.export import view_of
from roamcheck.checker.counterexamples.presenter import folding, presenter

INPUTS = 120


class Tally(Node):
    def __init__(self):
        self.count = 0

    def receive(self, sender, message):
        self.count += 1
        if self.count == 60:
            self.send("b", "halfway")


@pytest.fixture
def trace(monkeypatch):
    for module in presenter, folding:
        monkeypatch.setattr(module, "VERY_LONG", 100)
    state = start(Network({"a": Tally(), "b": Tally()}, may=[Inject("a", "go")], at_most=INPUTS))
    for _ in range(INPUTS):
        state = state.step("tell(a, go)")
    return state.trace


def test_few_steps_are_worded_and_a_rare_send_is_among_them(trace, monkeypatch) -> None:
    worded = []
    changes = presenter.NodePresenter.displayed_changes
    monkeypatch.setattr(
        presenter.NodePresenter,
        "displayed_changes",
        lambda self, step: worded.append(step) or changes(self, step),
    )
    text = str(trace)
    assert len(worded) < INPUTS // 2
    assert all(part in text for part in ("halfway", "not shown", "--to steps"))
    assert text.count("input go") == text.count("count: ")
    assert str(replace(trace, shows_every_step=True)).count("count: ") == INPUTS


def test_a_page_names_what_it_omits(trace, monkeypatch) -> None:
    for module in chart, page:
        monkeypatch.setattr(module, "MAX_ARROWS", 0)
    view = view_of(trace)
    omitted = {k for k, row in enumerate(view.rows) if row.changes == (OMITTED_CHANGES,)}
    assert len(omitted) > INPUTS // 2
    assert omitted <= {row for fold in view.folds for row in fold.rows}
    assert omitted == {k for k, tables in enumerate(view.tables) if OMITTED_STATE in str(tables)}
    assert "labels of most are omitted" in page.legend(view)


def test_only_copies_with_the_same_steps_share_results(trace) -> None:
    assert trace.remembered("key", lambda: 1) == 1
    assert replace(trace, marked_step=3).remembered("key", lambda: 2) == 1
    assert replace(trace, steps=trace.steps[:5]).remembered("key", lambda: 3) == 3
