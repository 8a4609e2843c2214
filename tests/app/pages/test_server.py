"""The marks and the HTTP server of `explore`."""

import re
import socket
from contextlib import closing, contextmanager
from dataclasses import dataclass
from html import unescape
from http.client import HTTPConnection
from pathlib import Path
from threading import Thread
from urllib.parse import urlsplit

import pytest

from roamcheck import Inject, Network, check, load
from roamcheck.app.pages.explorer import Explorer, file_digests
from roamcheck.app.pages.server import serve
from roamcheck.checker.core.results.replay import Execution
from support.networks import Lamp, Worker


@dataclass(frozen=True)
class Player:
    other: str

    def receive(self, sender, ball):
        return self, [(self.other, ball)]


@dataclass(frozen=True)
class Forker:
    """Has several alternatives only after the fifth message."""

    n: int = 0

    def receive(self, sender, message):
        for step in (1, 2, 3) if self.n == 5 else (1,):
            yield Forker(self.n + step), [("a", "next")] * (self.n < 5)


PLAYERS = {"a": Player("b"), "b": Player("a")}


def marks(network, moves=0):
    """Return the marks of the next steps after the first `moves` moves."""
    result = check(network)
    steps = [i for i, step in enumerate(result.model.steps) if step.action == "tell"][:moves]
    page = Explorer(result, "t").page(Execution(tuple(steps)), "")
    return re.findall(r'</em> <i class="\w*">([^<]*)</i>', page)


def test_explorer_labels_a_step_into_a_livelock_as_must_fail():
    for nodes in (PLAYERS, {"a": Player("a")}):
        network = Network(
            nodes, moves=[Inject("a", 0)], eventually_always=[lambda net: not net.in_flight]
        )
        assert marks(network) == ["must fail"]


def test_explorer_does_not_count_an_unfair_cycle_as_a_liveness_failure():
    moves = [[Inject("a", 0), Inject("c", "on")]]
    network = Network({**PLAYERS, "c": Lamp()}, moves=moves, eventually_always=[lambda c: c.on])
    assert marks(network) == ["safe"]


def test_explorer_labels_no_step_safe_after_an_invariant_was_violated():
    moves = [[Inject("a", "on"), Inject("a", "off")]]
    network = Network({"a": Lamp()}, moves=moves, always=[lambda a: not a.on])
    assert marks(network, 1) == ["must fail"]


def test_explorer_does_not_label_a_step_safe_if_a_state_constraint_cuts_the_search():
    network = Network(
        {"a": Worker()}, constraint=lambda a: a.tried < 3, always=[lambda a: a.tried < 9]
    )
    assert marks(network) == ["no failure within bounds"]


@contextmanager
def serving():
    """Serve a model of which little has been searched; yield its port, its root and a client."""
    result = check(Network({"a": Forker()}, moves=[Inject("a", "go")]), max_states=2, reduce=False)
    server, address = serve(result, 0)

    def get(path):
        with closing(HTTPConnection("127.0.0.1", server.server_port, timeout=30)) as connection:
            connection.request("GET", path)
            response = connection.getresponse()
            assert response.status in (200, 303)
            return response.getheader("Location") or response.read().decode()

    with server:
        Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server.server_port, urlsplit(address).path, get
        finally:
            server.shutdown()


def next_links(page):
    return [*map(unescape, re.findall(r'<li><a href="([^"]*)"><b>\+', page))]


def test_an_idle_connection_does_not_block_the_server():
    with serving() as (port, root, get), socket.create_connection(("127.0.0.1", port)):
        assert "At the start" in get(root)


def test_explorer_urls_stay_valid_when_the_model_is_recompiled_for_more_choices():
    with serving() as (_, root, get):
        paths = [root]
        for _ in range(5):
            paths += next_links(get(paths[-1]))
        assert ["After 6 steps" in get(path) for path in next_links(get(paths[5]))] == [True] * 3
        assert next_links(get(paths[1])) == [paths[2]]


def test_explorer_search_reaches_states_that_require_recompiling_the_model():
    with serving() as (_, root, get):
        assert "After 6 steps" in get(get(f"{root}find?where=a.n%3D%3D8"))


@pytest.mark.parametrize("edited", ["model.py", "explored_settings.py"])
def test_explorer_warns_while_model_source_differs_from_the_loaded_one(edited, tmp_path):
    source = (Path(__file__).parents[3] / "examples" / "phone.py").read_text("utf-8")
    (tmp_path / "model.py").write_text(f"{source}\nimport explored_settings\n", "utf-8")
    (tmp_path / "explored_settings.py").write_text("")
    system = load(tmp_path / "model.py")
    explorer = Explorer(check(system), "t", file_digests(system.source_files()))
    file, notice = tmp_path / edited, f">{edited} changed after the model was loaded"
    original = file.read_bytes()
    file.write_bytes(original + b"LIMIT = 2\n")
    assert notice in explorer.page(Execution(), "")
    file.unlink()
    assert notice in explorer.page(Execution(), "")
    file.write_bytes(original)
    assert notice not in explorer.page(Execution(), "")
