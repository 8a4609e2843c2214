"""The times of links give a warning in every format, and their weights give none."""

import json

import networkx as nx
import pytest

from roamcheck.checker.graphs.readers.reading import read_topology
from support.graph_files import save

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
        yield save(text, folder)


@pytest.mark.parametrize("title", TIMES + WEIGHTS)
def test_only_times_are_warned_of(title, tmp_path):
    for source in sources(title, tmp_path):
        warning = read_topology(source).warning
        if title in TIMES:
            assert warning.code == "ambiguous-graph"
            assert title in warning
        else:
            assert warning is None


def test_nodes_may_be_called_start_and_end():
    assert read_topology({"start": {"end": {"weight": 1}}}).warning is None
