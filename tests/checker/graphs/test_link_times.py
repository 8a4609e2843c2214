"""The times of links give a warning in every format, and their weights give none."""

import json

import networkx as nx
import pytest

from roamcheck.checker.graphs.readers.reading import read_topology
from roamcheck.nodes.errors import UsageError

TIMES = ["start", "endTime", "t0", "valid_from", "timestamp", "contact_start_utc", "up_at", "AOS"]
WEIGHTS = ["weight", "delay", "travel_time", "time_ms", "start_port", "source_tq", "uptime", "ttl"]


def sources(title, folder):
    graph = nx.Graph([("a", "b", {title: 5}), ("b", "c", {title: 7})])
    yield graph
    yield nx.to_dict_of_dicts(graph)
    for text in (
        f"source,target,{title}\na,b,5\nb,c,7",
        json.dumps({"links": [{"source": "a", "target": "b", title: 5}]}),
        json.dumps({"links": [{"source": "a", "target": "b", "properties": {title: 5}}]}),
        *("\n".join(write(graph)) for write in (nx.generate_edgelist, nx.generate_gml)),
        "\n".join(nx.generate_graphml(graph)),
    ):
        (folder / "site").write_text(text)
        yield folder / "site"


@pytest.mark.parametrize("title", TIMES + WEIGHTS)
def test_only_times_are_warned_of(title, tmp_path):
    for source in sources(title, tmp_path):
        guess = read_topology(source).guess
        if title in TIMES:
            assert guess.code == "ambiguous-graph"
            assert title in guess
        else:
            assert guess is None


def test_nodes_may_be_called_start_and_end():
    assert read_topology({"start": {"end": {"weight": 1}}}).guess is None


@pytest.mark.parametrize("comment", ["// site\n", "# site\n\n# 2\n", "/* our\nsite */ "])
def test_a_comment_above_json_is_named(comment, tmp_path):
    (tmp_path / "site").write_text(comment + '{\n"links": [{"source": "a", "target": "b"}]}')
    with pytest.raises(UsageError, match="line 1 has a comment"):
        read_topology(tmp_path / "site")
