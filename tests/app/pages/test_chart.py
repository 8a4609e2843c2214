"""The layout of sequence charts and topologies for user-defined protocols."""

from dataclasses import dataclass, replace
from itertools import combinations
from xml.etree import ElementTree

import pytest

from roamcheck import Inject, Network, Walk, check
from roamcheck.app.pages.chart import Box, Chart, fit_chart, text_width
from roamcheck.app.pages.export import view_of
from roamcheck.app.pages.labels import message_labels
from roamcheck.app.pages.view import INITIAL_ROW, Row, folded_view
from roamcheck.checker.counterexamples.presenter.export import step_records
from support.deviating import deviating_trace


@dataclass(frozen=True)
class Publish:
    topic: str
    packet_id: int


@dataclass(frozen=True)
class Node:
    has_sent: bool = False
    has_received: bool = False

    def receive(self, sender, message):
        if sender is not None:
            return Node(has_received=True)
        return Node(has_sent=True), [("c", Publish("temperature", n)) for n in range(message)]


def dropped_burst(size):
    """Return a trace in which `size` messages from a to c are dropped with their link."""

    def delivered(a, b, c):
        return c.has_received or not a.has_sent

    moves = [[Inject("a", size), Walk("c", leaves="a", joins=None), Inject("b", 0)]]
    network = Network(dict.fromkeys("abc", Node()), moves=moves, when_quiescent=[delivered])
    return check(network).traces["delivered"]


@pytest.mark.parametrize("size", [1, 4, 30])
def test_labels_stay_inside_the_chart_and_never_overlap(size):
    view = view_of(dropped_burst(size))
    for chart in (fit_chart(view), Chart(view, 60, 46)):
        boxes = [box for _, box in chart.labels.values()]
        assert len(boxes) >= min(size, 4)
        assert all(box.width / 2 <= box.x <= chart.width - box.width / 2 for box in boxes)
        assert not any(first.overlaps(second) for first, second in combinations(boxes, 2))
        assert chart.svg().count("<title>") == size


def test_label_box_is_crossed_only_by_a_segment_that_touches_it():
    diagonal = (0, 0), (100, 100)
    assert Box(55, 50, 20, 10).is_crossed_by(*diagonal)
    assert not Box(80, 50, 20, 10).is_crossed_by(*diagonal)
    assert not Box(120, 120, 20, 10).is_crossed_by(*diagonal)


def test_shortened_chart_labels_keep_the_field_that_distinguishes_messages():
    labels = message_labels([Publish("temperature", 0), Publish("temperature", 1)])
    assert labels[1] == ("Publish(packet_id=1, …)", "Publish")
    assert message_labels([Publish("t", 0)])[0][0] == "Publish(topic=t, packet_id=0)"


def test_chart_arrows_of_dropped_messages_end_next_to_their_receiver():
    chart = fit_chart(view_of(dropped_burst(4)))
    assert [*chart.x] == ["a", "b", "c"]
    assert [0 < chart.x["c"] - x <= chart.pitch / 2 for x, _ in chart.tips] == [True] * 4


def test_link_is_half_open_until_the_peer_detects_the_disconnect():
    topologies = view_of(dropped_burst(1)).topologies
    assert [topology.half_open for topology in topologies] == [(), (), (("a", "c"),), ()]
    assert [("a", "c") in topology.links for topology in topologies] == [True, True, False, False]


def test_chart_draws_no_failure_cross_when_a_link_comes_up():
    rows = (INITIAL_ROW, Row("", "", link=("a", "c"), is_link_up=True))
    svg = fit_chart(replace(view_of(dropped_burst(1)), rows=rows, arrows=())).svg()
    assert ">link up<" in svg
    assert "cross" not in svg


def test_chart_caption_does_not_call_a_quiescent_state_final():
    assert view_of(dropped_burst(1)).end == "✗ Violated in this quiescent state."


def test_link_down_text_is_reworded_for_display_but_unchanged_in_json():
    trace = dropped_burst(1)
    assert view_of(trace).rows[2].changes == ("c: link to a goes down",)
    assert {"slot": "c", "what": "its link to a falls"} in step_records(trace)[1]["changes"]


def drawn_texts(svg):
    """Return a box for each text of a chart, from its markup rather than from the layout."""
    texts = ElementTree.fromstring(svg).iter("text")
    return [Box(float(t.get("x")), float(t.get("y")), text_width(t.text), 13) for t in texts]


@pytest.mark.parametrize("flaw", [pytest.param("delay", marks=pytest.mark.slow), "merge", "fault"])
def test_no_two_texts_of_a_chart_of_programs_overlap(flaw):
    view = view_of(deviating_trace(flaw))
    labels = ("POST /charges 8840718e-6569-413f… #1", "POST /charges #1")
    view = replace(
        view,
        arrows=tuple(replace(arrow, labels=labels) for arrow in view.arrows),
        rows=tuple(replace(row, link_label="connect #1000") for row in view.rows),
    )
    wide = fit_chart(view)
    assert len(wide.labels) == len(view.arrows)
    for each in (view, folded_view(view)):
        for pitch in (wide.pitch, 100, 60):
            chart = Chart(each, pitch, wide.row_height)
            boxes = drawn_texts(chart.svg())
            assert not [pair for pair in combinations(boxes, 2) if Box.overlaps(*pair)]
            assert all(box.width / 2 <= box.x <= chart.width - box.width / 2 for box in boxes)
