"""What a notebook shows of traces, results and states, and the example notebook itself."""

import json
import pickle
import re
from html.parser import HTMLParser
from pathlib import Path
from unittest.mock import Mock

import pytest

from roamcheck import Network, Node, check
from roamcheck.checker.sweeps.runners.pipeline import sweep_session

EXAMPLE = Path(__file__).parents[2] / "examples" / "variant.ipynb"
MARKUP = '<script><img src="x">'


class Echo(Node):
    def __init__(self):
        self.count = 0

    def start(self):
        self.send(self.name, MARKUP)

    def receive(self, sender, message):
        self.count += 1
        self.send(sender, message)


class Named:
    def __repr__(self):
        return "my own"


class NamedEcho(Echo, Named):
    pass


def failing_after(steps, kind=Echo):
    def few(net):
        assert net.nodes["<img>"].count < steps, MARKUP

    return check(Network({"<img>": kind()}, always=[few]), first=True)


def tags_of(value):
    tags = []
    parser = HTMLParser()
    parser.handle_starttag = lambda tag, _: tags.append(tag)
    parser.feed(value._repr_html_())
    return tags


def test_a_trace_and_a_failed_result_show_a_chart_in_which_text_stays_text():
    result = failing_after(2)
    for shown in (result, result["few"].trace):
        tags = {*tags_of(shown)}
        assert {"header", "svg"} <= tags
        assert not {"script", "img", "link"} & tags


def test_each_chart_has_its_own_arrowheads():
    trace = failing_after(1)["few"].trace
    first, second = trace._repr_html_(), trace._repr_html_()
    (marker,) = {*re.findall(r"url\(#(.*?)\)", first)}
    assert f'id="{marker}"' in first
    assert marker not in second


@pytest.mark.slow
def test_a_long_trace_is_folded():
    assert 0 < tags_of(failing_after(100)["few"].trace).count("li") < 50


@pytest.mark.parametrize(("kind", "text"), [(Echo, "count=1)"), (NamedEcho, "my own")])
def test_a_state_shows_its_nodes(kind, text):
    state = failing_after(1, kind)["few"].trace.states[-1]
    assert text in repr(state)
    state.nodes["<img>"]._repr_pretty_(printer := Mock(), False)
    assert text in printer.text.call_args.args[0]
    assert pickle.loads(pickle.dumps(state.nodes))["<img>"].count == 1


@pytest.mark.slow
class TestOnSpark:
    def test_the_example_goes_from_a_counterexample_to_curves(self, connect_url, monkeypatch):
        """The cells are plain Python, so they need no kernel, and can share the tests' server."""
        names = {"__name__": "__main__"}
        with sweep_session(connect_url) as spark:
            monkeypatch.setattr("pyspark.sql.SparkSession.Builder.getOrCreate", lambda _: spark)
            for cell in json.loads(EXAMPLE.read_text(encoding="utf-8"))["cells"]:
                if cell["cell_type"] == "code":
                    exec("".join(cell["source"]), names)
        assert names["result"].exit_code == 1
        assert "svg" in tags_of(names["result"])
        assert len(names["jobs"].delivery["cells"]) == 6
        assert names["jobs"]._repr_svg_().startswith("<svg")
