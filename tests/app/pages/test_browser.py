"""Drive trace pages, reports and the explorer in Chromium with keys and clicks."""

from __future__ import annotations

import re
import shlex
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from test_pages import hostile_page

from roamcheck import Inject, Network, check, load, replay
from roamcheck.app.pages import export, page
from roamcheck.app.pages.server import serve
from roamcheck.app.pages.sweeps import page as sweep_page
from roamcheck.app.pages.sweeps.comparison import MAX_DRAWN
from roamcheck.app.pages.sweeps.comparison_files import write_files
from roamcheck.checker.support.storage.writing import write_file
from roamcheck.checker.sweeps.comparison.result import Change, Comparison, Measure
from support.commands import roamcheck
from support.deviating import deviating_trace
from support.fault_traces import eventful_trace
from support.networks import Lamp
from support.outside import find_program
from support.trace_kinds import trace_of

pytestmark = pytest.mark.needs("chromium")


@pytest.fixture(scope="module")
def browser() -> Iterator[Any]:
    from playwright.sync_api import sync_playwright

    with sync_playwright() as driver:
        chromium = driver.chromium.launch(executable_path=find_program("chromium"))
        yield chromium
        chromium.close()


@pytest.fixture
def tab(browser: Any) -> Iterator[Any]:
    """Yield a tab, and assert afterwards that it made no external request and logged nothing."""
    tab = browser.new_page(viewport={"width": 1400, "height": 900})
    console_output, requests = [], []
    tab.on("console", lambda message: console_output.append(message.text))
    tab.on("pageerror", lambda error: console_output.append(str(error)))
    tab.on("dialog", lambda dialog: console_output.append(dialog.message))
    tab.on("request", lambda request: requests.append(request.url))
    yield tab
    assert console_output == []
    assert [url for url in requests if not url.startswith(("file:", "data:", "http://127."))] == []
    tab.close()


@pytest.fixture(scope="module")
def trace_url(tmp_path_factory: pytest.TempPathFactory) -> str:
    """Return the URL of the page for the `delivered` counterexample of child-above-parent."""
    result = check(load("child-above-parent", world="ideal"), properties="delivered")
    trace = tmp_path_factory.mktemp("page") / "trace.jsonl"
    result.traces["delivered"].save(trace)
    written = trace.with_suffix(".html")
    write_file(written, export.render(replay(trace), "html", trace))
    return written.as_uri()


def test_arrow_keys_step_through_a_counterexample(tab: Any, trace_url: str) -> None:
    tab.goto(trace_url)
    assert tab.locator("h1").inner_text() == "Event e1 never reaches subscriber s1."
    assert tab.locator(".wide .m .cross").count() == 2
    trees = set()
    for key in ["Home", *["ArrowRight"] * 6, *["ArrowLeft"] * 3]:
        tab.keyboard.press(key)
        label = tab.locator("#net svg").get_attribute("aria-label")
        trees.add(re.sub(r", s1.*", "", label))
    assert tab.locator("#where").inner_text() == "3 of 6"
    assert len(trees) == 3


@pytest.mark.parametrize(("width", "height"), [(1280, 720), (390, 844)])
def test_clues_leave_the_selected_step_on_the_first_screen(tab, tmp_path, width, height):
    path = Path(__file__).parents[3] / "traces" / "mft-pubsub.delivered.jsonl"
    write_file(tmp_path / "page.html", export.render(replay(path), "html", path))
    tab.set_viewport_size({"width": width, "height": height})
    tab.goto((tmp_path / "page.html").as_uri())
    change = tab.locator("#now li").first.bounding_box()
    assert change["y"] + change["height"] <= height
    assert tab.evaluate("document.documentElement.scrollWidth") == width
    assert "b2's route to s1 is wrong" in tab.locator(".clues").inner_text()
    tab.locator(".clues summary").click()
    assert "if not fresher(" in tab.locator(".clues").inner_text()


def test_links_lead_to_a_loss_and_to_the_step_that_drops_the_event(tab: Any) -> None:
    tab.set_content(page.render_page(export.view_of(trace_of("scenario")), "", ""))
    tab.locator(".clues summary").click()
    tab.locator(".clues button", has_text="step 15").click()
    assert "e1 is dropped" in tab.locator("ol [aria-current]").inner_text()
    assert "neither queues it nor sends it on" in tab.locator("#now").inner_text()
    tab.goto("about:blank")
    tab.set_content(page.render_page(export.view_of(trace_of("loss")), "", ""))
    tab.keyboard.press("Home")
    tab.locator(".deviations button").click()
    assert "the radio loses" in tab.locator("#now h2").inner_text()


def test_clicking_nodes_messages_and_steps_shows_details(tab: Any, trace_url: str) -> None:
    tab.goto(trace_url)
    tab.keyboard.press("End")  # the page opens at the first clue
    tab.locator('.heads [data-node="b4"]').click()
    assert tab.locator("#more h2").inner_text() == "b4 after step 6"
    assert tab.locator("#more ins").count() > 0
    tab.locator(".wide text", has_text="event e1 returned").click()
    assert "was returned" in tab.locator("#more").inner_text()
    tab.locator('#more button[data-step="5"]').click()
    assert tab.locator("#where").inner_text() == "5 of 6"
    tab.locator('ol button[data-step="6"]').click()
    tab.locator("#now details summary").click()
    assert "TR19 Alg. 6" in tab.locator("#now pre").inner_text()
    tab.keyboard.press("Escape")
    assert tab.locator("#more").inner_text() == ""


@pytest.mark.slow
def test_idle_rounds_unfold_when_one_is_selected(tab: Any, tmp_path: Path) -> None:
    trace = deviating_trace()
    trace.save(tmp_path / "trace.jsonl")
    tab.goto(export.write_page(trace, tmp_path / "trace.jsonl").as_uri())
    assert "b'<b>' from client to server is delayed" in tab.locator(".deviations").inner_text()
    rows = tab.locator("ol li:visible")
    assert rows.count() == 11
    tab.locator(".wide .folded .m text", has_text="<b>").click()
    assert tab.locator("#more h2").inner_text() == "b'<b>' from client to server"
    tab.locator("[data-fold] em").click()
    assert rows.count() == trace.length + 1
    tab.locator("#unfold").uncheck()
    assert rows.count() == 11
    selected = tab.locator("ol [aria-current]").bounding_box()
    assert tab.locator("#band").bounding_box()["y"] == selected["y"]


MEASURE = """() => {
  const shown = (query) => [...document.querySelectorAll(query)].filter((e) => e.checkVisibility());
  const chart = shown(".chart")[0].getBoundingClientRect();
  const rowAt = (y) => shown("ol button").find((row) => row.getBoundingClientRect().bottom > y);
  const tips = shown(".chart .shaft[marker-end]").map((shaft) =>
    [+shaft.parentNode.dataset.m, rowAt(shaft.getBoundingClientRect().bottom).dataset.step]);
  const range = new Range();
  range.selectNodeContents(shown("ol [data-step] b").at(-1));
  const lines = [...range.getClientRects()];
  return [tips, lines.map((line) => line.right <= chart.left)];
}"""


def test_arrows_end_beside_their_steps_and_numbers_clear_the_chart(tab: Any) -> None:
    view = export.view_of(deviating_trace())
    view = replace(view, rows=(view.rows[0], replace(view.rows[1], steps=88_800), *view.rows[2:]))
    folded = {row for fold in view.folds for row in fold.rows}
    own = page.render_page(view, "", "")  # as for the explorer
    pages = [
        (own, folded),
        (own.replace('id="unfold"', 'id="unfold" checked'), set()),
        (sweep_page.document("out", "", ["Fails"], page.static_chart(view), {}), folded),
    ]
    for markup, hidden in pages:
        tab.goto("about:blank")
        tab.set_content(markup)
        for width in (1400, 400):
            tab.set_viewport_size({"width": width, "height": 900})
            tips, is_clear_by_line = tab.evaluate(MEASURE)
            ends = [view.arrows[index].message.ended_at for index, _ in tips]
            assert max(ends) > max(folded)
            assert [row for _, row in tips] == [None if n in hidden else str(n) for n in ends]
            assert is_clear_by_line == [True]


def test_markup_in_node_names_is_not_executed(tab: Any, tmp_path: Path) -> None:
    write_file(tmp_path / "page.html", hostile_page())
    tab.goto((tmp_path / "page.html").as_uri())
    tab.locator(".heads button").first.click()
    tab.keyboard.press("ArrowLeft")
    assert "<script>alert(1)</script>" in tab.locator("#more h2").inner_text()


def is_on_screen(tab: Any, locator: Any) -> bool:
    box = locator.bounding_box()
    return 0 <= box["y"] <= tab.viewport_size["height"] - box["height"]


def test_a_grid_opens_with_the_terminals_sentence_and_links_its_seeds(tab, tmp_path):
    grid = "--protocol=mft-pubsub", "--protocol=mft-pubsub-r", "--brokers=2,3"
    options = "--property=no-duplicate", "--seeds=5", "--master=none", "--workers=1"
    roamcheck("sweep", *grid, *options, "--out=d", cwd=tmp_path)
    printed = roamcheck("report", "d", "--html=page.html", cwd=tmp_path).stdout
    tab.goto((tmp_path / "page.html").as_uri())
    word, _, sentence = tab.locator("h1").inner_text().removesuffix(".").partition(": ")
    assert f"{word.upper()} {sentence}" in " ".join(printed.split())
    assert is_on_screen(tab, tab.locator("h1 + h3 + div table"))
    link = tab.locator(".cause summary a").first
    assert re.fullmatch(r"seed \d+ of brokers=\d \(\d brokers?, \d+ steps\)", link.inner_text())
    link.click()
    _, *command = tab.locator(":target code").inner_text().split()
    assert is_on_screen(tab, tab.locator(":target pre"))
    replayed = roamcheck(*command, cwd=tmp_path).stdout
    assert " ".join(tab.locator(":target pre").inner_text().split()) in " ".join(replayed.split())
    assert re.search(r"of 10 runs.* of 5 seeds per workload", tab.inner_text("body"), re.DOTALL)


def test_a_comparison_opens_with_its_changes_and_draws_each_property(tab, tmp_path):
    trace = str(Path(__file__).parents[3] / "traces" / "mft-pubsub.delivered.jsonl")
    common = Change("<i>a", False, "delivered", 6, "", trace, ("replay", trace))
    rare = replace(common, property="<b>mine")
    measures = (Measure("failing", "runs that fail", "%", 10, 50, 40, -10, 5),) * 8
    broken = (*[common] * MAX_DRAWN, rare)
    write_files(Comparison("mixed", "old", "new", measures, (common,), broken), tmp_path)
    tab.set_viewport_size({"width": 1280, "height": 720})
    tab.goto((tmp_path / "compare.html").as_uri())
    overview = tab.locator("table").first
    assert is_on_screen(tab, overview)
    assert [row.split("\t")[:3] for row in overview.locator("tr").all_inner_texts()[1:]] == [
        ["Breaks", "delivered", str(MAX_DRAWN)],
        ["Breaks", "<b>mine", "1"],
        ["Fixes", "delivered", "1"],
    ]
    assert overview.locator("td").last.inner_text() == "<i>a"
    for link in overview.locator("a").all():
        link.click()
        assert tab.locator(":target").inner_text() == link.inner_text()
        assert tab.locator(":target + details .chart").first.is_visible()


@contextmanager
def serving(result: Any) -> Iterator[str]:
    server, address = serve(result, 0)
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    with server:
        try:
            yield address
        finally:
            server.shutdown()


@pytest.fixture
def served() -> Iterator[str]:
    with serving(check(load("child-above-parent", world="ideal"), properties="delivered")) as url:
        yield url


IS_UNCOVERED = """(element) => {
  const { right, top, bottom } = element.getBoundingClientRect();
  const isOnTop = (y) => element.contains(document.elementFromPoint(right - 9, y));
  return [top + 3, bottom - 3].every(isOnTop);
}"""


@pytest.mark.parametrize("size", [{"width": 1280, "height": 720}, {"width": 390, "height": 844}])
def test_explorer_keeps_the_choices_in_view_and_in_focus(tab: Any, size: Any) -> None:
    moves = [[Inject("a", n) for n in range(15)], Inject("a", "on")]
    tab.set_viewport_size(size)
    with serving(check(Network({"a": Lamp()}, moves=moves))) as url:
        tab.goto(url)
        for _ in range(14):
            with tab.expect_navigation():
                tab.keyboard.press("Enter")
        assert "After 14 steps" in tab.locator("h1").inner_text()
        assert [a.evaluate(IS_UNCOVERED) for a in tab.locator(".coming a").all()] == [True, True]
        assert size["width"] < 900 or tab.locator("h1").evaluate(IS_UNCOVERED)
        tab.keyboard.press("ArrowDown")
        with tab.expect_navigation():
            tab.keyboard.press("Enter")
        assert "15. a receives input on" in tab.locator("#now").text_content()


def test_search_box_keeps_its_text_and_the_focus_after_an_error(tab: Any, served: str) -> None:
    condition = 's1.received and s1.gott == "<b>"'
    tab.goto(served)
    tab.locator("input[name=where]").fill(condition)
    with tab.expect_navigation():
        tab.keyboard.press("Enter")
    assert "unknown field 'gott'" in tab.locator("#error").inner_text()
    assert tab.locator("input:focus").input_value() == condition


@pytest.mark.slow
def test_clicking_successor_steps_in_the_explorer_reaches_a_violation(
    tab: Any, served: str
) -> None:
    tab.goto(served)
    for step in (
        "b4 migrates from b3 to b1",
        "p1 publishes e1",
        "b1 receives event e1",
        "b1 receives news of a broker's move",
        "b3 migrates",
        "b4 receives news of a broker's move",
    ):
        assert tab.locator("h1.bad").count() == 0
        with tab.expect_navigation():
            tab.locator(".coming a", has_text=step).click()
    assert tab.locator("h1").inner_text() == "Event e1 never reaches subscriber s1."
    with tab.expect_navigation():
        tab.get_by_text("undo the last step").click()
    assert tab.locator("h1.bad").count() == 0
    with tab.expect_navigation():
        tab.get_by_role("link", name="delivered").first.click()
    assert tab.locator("h1.bad").count() == 1


def test_search_box_goes_to_a_state_that_satisfies_the_condition(tab: Any, served: str) -> None:
    tab.goto(served)
    tab.locator("input[name=where]").fill('"e1" in s1.received')
    with tab.expect_navigation():
        tab.keyboard.press("Enter")
    assert "s1 accepts e1" in tab.locator("#now").inner_text()
    tab.locator(".heads [data-node=b1]").click()
    tab.locator("input[name=where]").fill("received e1")  # a row of s1
    with tab.expect_navigation():
        tab.keyboard.press("Enter")
    assert "shows “received e1” in b1's panel" in tab.locator("#error").inner_text()


def test_page_draws_partitions_connections_and_time(tab: Any, tmp_path: Path) -> None:
    trace, path = eventful_trace(), tmp_path / "trace.jsonl"
    trace.save(path)
    write_file(tmp_path / "page.html", export.render(trace, "html", path))
    tab.goto(f"{(tmp_path / 'page.html').as_uri()}#5")
    assert "latency 1–5 s, tick 1 s" in tab.locator("header").inner_text()
    assert tab.locator("#where").inner_text() == "6 of 10 · t = 3 s"
    assert "its connection 0 to a has ended" in tab.locator("#net").inner_text()
    marks = ("tick", "partition", "connection.live", "connection.ended")
    assert [tab.locator(f".wide .{mark}").count() for mark in marks] == [1, 1, 4, 2]
    tab.goto(tab.url.replace("#6", "#10"))  # as when the address is edited: no reload
    assert tab.locator("#net .wall").count() == 1
    assert "late on connection 1 is held" in tab.locator("#in-flight").inner_text()


LAMP = """
from roamcheck import Inject, Network, Node

class Lamp(Node):
    def __init__(self):
        self.state = "off"

    def receive(self, sender, message):
        self.state = message

def stays_off(a):
    return a.state == "off"

def lamp():
    moves = [[Inject("a", "on"), Inject("a", "off")]]
    return Network({"a": Lamp()}, moves=moves, always=[stays_off])
"""


def take_last_choice(tab: Any) -> None:
    with tab.expect_navigation():
        tab.locator(".coming a span").last.click()


def test_the_command_beside_a_saved_run_replays_its_earlier_violation(tab, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("lamp.py").write_text(LAMP, "utf-8")
    with serving(check(load("lamp.py"))) as url:
        tab.goto(url)
        take_last_choice(tab)
        take_last_choice(tab)
        assert tab.locator("h1").inner_text().startswith("Step 1 violated")
        with tab.expect_download() as download:
            tab.get_by_text("save as a trace").click()
        download.value.save_as(tmp_path / download.value.suggested_filename)
    _, *arguments = shlex.split(tab.locator("#navigation code").inner_text())
    assert "stays_off is violated, 1 step" in roamcheck(*arguments).stdout


IS_READABLE = """(element) => {
  const { left, right, top, bottom } = element.getBoundingClientRect();
  const isOnTop = (x) => element.contains(document.elementFromPoint(x, (top + bottom) / 2));
  return [left + 2, right - 2].every(isOnTop) && element.scrollWidth <= element.clientWidth;
}"""


@pytest.mark.parametrize("width", [390, 1280])
def test_only_the_chart_scrolls_if_many_nodes_have_lifelines(tab: Any, width: int) -> None:
    names = [f"worker-{n}-in-europe" for n in range(8, 24)]
    network = Network({name: Lamp() for name in names}, moves=[Inject(n, "on") for n in names])
    tab.set_viewport_size({"width": width, "height": 720})
    with serving(check(network, max_states=20)) as url:
        tab.goto(url)
        take_last_choice(tab)
    heads = tab.locator(".heads button")
    assert len(set(heads.all_inner_texts())) == len(names)
    assert width < 900 or heads.last.evaluate(IS_READABLE)  # the node that took the step
    for offset in (0, 300):
        tab.locator(".run").evaluate("(run, offset) => { run.scrollLeft = offset }", offset)
        for part in (".coming em", ".coming b", ".next"):
            assert tab.locator(part).first.evaluate(IS_READABLE)


@pytest.mark.parametrize(("width", "height"), [(1280, 720), (390, 844)])
def test_clicking_a_node_shows_its_routes_and_keeps_the_controls(tab, trace_url, width, height):
    tab.set_viewport_size({"width": width, "height": height})
    tab.goto(trace_url)
    tab.locator('.heads [data-node="b4"]').click()
    assert tab.locator("#more tr", has_text="routes").evaluate(IS_READABLE)
    assert tab.locator("#forward").evaluate(IS_UNCOVERED)


def test_explorer_keeps_the_chosen_subscriber_and_node_after_a_step(tab: Any) -> None:
    with serving(check(load("two-subscribers-one-filter"), max_states=20)) as url:
        tab.goto(url)
        (other,) = tab.locator("#selector option:not([selected])").all_inner_texts()
        tab.locator("#selector").select_option(other)
        tab.locator('#net .card[data-node="b2"]').click()
        take_last_choice(tab)
        assert tab.locator("#selector").input_value() == other
        assert tab.locator("#more h2").inner_text() == "b2 after step 1"
