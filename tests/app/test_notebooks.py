"""From Python, handlers are as quiet as under the command, and results are as readable."""

import logging
import sys
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest

from roamcheck import Network, Node, check, hunt, probability
from roamcheck.checker.support.output import output_hidden
from roamcheck.nodes.analysis.origins import portable_path, short_path
from support.sampling import search

PAIR = {"a": ["b"], "b": ["a"]}


class Talker(Node):
    def __init__(self, peers, fails):
        self.peers = peers
        self.fails = fails

    def start(self):
        for peer in self.peers:
            self.send(peer, "hello")

    def receive(self, sender, message):
        print("chatter")
        logging.getLogger("talker").warning("chatter")
        assert not self.fails


def talk(graph=PAIR, fails=False):
    return Network({name: Talker([*peers], fails) for name, peers in graph.items()}, links=graph)


@pytest.mark.parametrize(
    ("function", "options"),
    [
        (check, {}),
        (check, {"params": {"fails": True}}),
        (search, {"examples": 2}),
        (hunt, {"graph": PAIR, "examples": 2, "workers": 1}),
        (probability, {}),
    ],
)
def test_handlers_are_hidden(function, options, capsys, caplog):
    repr(function(talk, **options))
    assert "chatter" not in "".join(capsys.readouterr()) + caplog.text


def test_debug_shows_them(capsys):
    check(talk, debug=True)
    assert "chatter" in capsys.readouterr().out


def test_a_progress_callback_may_print(capsys):
    hunt(talk, graph=PAIR, examples=2, workers=1, progress=lambda _: print("progress"))
    assert {*capsys.readouterr().out.split()} == {"progress"}


def test_other_threads_may_print(capsys):
    with output_hidden(), ThreadPoolExecutor() as pool:
        pool.submit(lambda: print("elsewhere")).result()
    assert capsys.readouterr().out == "elsewhere\n"


def test_a_finding_is_text():
    result = hunt(talk, graph=PAIR, params={"fails": True}, examples=1, workers=1)
    assert repr(result.findings[0]).startswith("no_exception: violated\n  cause: ")


def test_a_cell_is_cited_by_its_latest_number(monkeypatch):
    cells = {}
    shell = SimpleNamespace(compile=SimpleNamespace(format_code_name=cells.get))
    monkeypatch.setitem(sys.modules, "IPython", SimpleNamespace(get_ipython=lambda: shell))
    for label in ("In[1]", "In[2]"):
        cells["/kernel/123.py"] = "Cell", label
        assert short_path("/kernel/123.py") == f"cell {label}"
    assert portable_path("/kernel/123.py") == short_path("/other/123.py") == "123.py"
