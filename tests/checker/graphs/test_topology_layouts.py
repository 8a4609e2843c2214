"""A file gives its graph or a refusal, and never another graph."""

import json
from contextlib import suppress
from random import Random

import networkx as nx
import pytest

import roamcheck as api
from roamcheck.checker.graphs.adjacency import links_of, literal, named
from roamcheck.checker.graphs.drawing import draw_graph
from roamcheck.checker.graphs.readers.reading import parse
from roamcheck.checker.hunts.networks import graph_hunter
from roamcheck.checker.hunts.networks.coverage import dry_run
from roamcheck.model.compiler.network_layout import NetworkLayout
from roamcheck.nodes.errors import ModelError, UsageError
from support.contract import FOLDER
from support.graph_files import read_saved

SEEDS = range(24)
NAMINGS = [str, "n{}".format, "10.0.0.{}".format, lambda k: "bcdfghjklm"[k] + "olde"]
# The first two titles of each are the ends.
CLEAR = [
    "source target id km",
    "node1 node2 start end",
    "src_node dst_node src_port dst_port",
    "from to start end rate",
    "sender receiver time",
    "SourceIP DestinationIP time",
]
UNCLEAR = [
    "a b id",
    "tx rx time rssi",
    "a b start end",
    "bus stop from to",
    "left right src_port dst_port",
    "von nach",
]


def graphs():
    for seed in SEEDS:
        rng = Random(seed)
        graph = nx.Graph(draw_graph(range(3, 10), rng))
        yield named(graph, {u: NAMINGS[seed % 4](k) for k, u in enumerate(graph)}), rng


def written(rows, rng):
    separator = rng.choice(",;\t ")
    return "\n".join(separator.join(map(str, row)) for row in rows)


def table(header, graph, rng):
    titles = header.split()
    rows = [
        [*link, *(k if title == "id" else rng.randrange(20) for title in titles[2:])]
        for k, link in enumerate(links_of(graph))
    ]
    order = rng.sample(range(len(titles)), len(titles))
    return written([[row[k] for k in order] for row in [titles, *rows]], rng)


def other_layouts(graph, rng):
    for own, linked in (0, 1), (1, 0.9), (1, 5):
        matrix = [[own if u == v else linked * (v in graph[u]) for v in graph] for u in graph]
        yield matrix
        yield [["x", *graph], *([u, *row] for u, row in zip(graph, matrix, strict=True))]
    for header in [], [["node", "neighbour"]], [["source", "target"]]:
        yield header + [[u, *near] for u, near in graph.items()]
        yield header + [[u, f'"{", ".join(near)}"'] for u, near in graph.items()]
    yield [["a", "contact", "+0", "+60", *link, 96] for link in links_of(graph)]
    yield [[0, 60, *link] for link in links_of(graph)]
    yield [[u, rng.random(), rng.random()] for u in graph]
    for header in ["Id", "Label"], ["node", "degree"], ["router", "site"]:
        yield [header, *([u, len(near)] for u, near in graph.items())]


def assert_read(text, graph, suffix=".txt"):
    assert literal(parse(text, suffix)) == graph, text


def assert_not_misread(text, graph):
    with suppress(ValueError):
        assert_read(text, graph)


def test_shuffled_columns_are_read_rightly_or_refused():
    for graph, rng in graphs():
        for header in CLEAR:
            assert_read(table(header, graph, rng), graph)
        for header in UNCLEAR:
            assert_not_misread(table(header, graph, rng), graph)


def test_no_other_layout_is_taken_for_links_in_silence():
    for graph, rng in graphs():
        for rows in other_layouts(graph, rng):
            assert_not_misread(written(rows, rng), graph)


@pytest.mark.parametrize("separator", [",", "; ", "\t", " -> "])
def test_a_comment_that_may_be_part_of_a_name_is_refused(separator):
    for first, second in ("Rack #A", "Rack #B"), ("Rack # 1", "Rack # 2"), ("Rack //old", "Rack"):
        with pytest.raises(ValueError, match=f'"{first}", which may be one name'):
            parse(f"hub{separator}{first}\nhub{separator}{second}", ".txt")
        found = parse(f'hub{separator}"{first}"\nhub{separator}"{second}"', ".txt")
        assert {*found} == {"hub", first, second}


def test_a_clear_comment_is_skipped():
    for text in "a,b # a slow one\nb,c", "a b #slow\nb c", "from,to,km\na,b,5 #slow\nb,c,1":
        assert_read(text, {"a": ["b"], "b": ["a", "c"], "c": ["b"]})


def test_plain_pairs_need_no_header_but_weights_do():
    for graph, rng in graphs():
        links = links_of(graph)
        assert_read(written(links, rng), graph)
        weighted = [(*link, rng.randint(1, 9)) for link in links]
        with pytest.raises(ValueError, match="line 1 has 3 cells"):
            parse(written(weighted, rng), ".txt")
        assert_read(written([("source", "target", "weight"), *weighted], rng), graph)
    for text in "a b\nc d", "1 2\n3 4", "York,New York\nYork,Hull", "a,b,km\n1,2,3\n2,3,1":
        assert len(parse(text, ".txt").edges) == 2, text


def test_a_hunt_warns_of_times_and_does_not_list_all_pairs(tmp_path, monkeypatch):
    def few_pairs(layout, nodes, pairs=NetworkLayout.linkable_pairs):
        assert len(nodes) < 10
        return pairs(layout, nodes)

    monkeypatch.setattr(NetworkLayout, "linkable_pairs", few_pairs)
    (tmp_path / "site").write_text(
        "time,from,to\n" + "".join(f"{k},{k + 1},0\n" for k in range(12))
    )
    result = api.hunt(FOLDER / "graphs.py", graph=tmp_path / "site", examples=1, strategy="swarm")
    (warning,) = (each for each in result.warnings if "the times of its links" in each)
    assert warning.code == "ambiguous-graph"


def test_a_failure_that_stays_too_large_is_not_compiled(monkeypatch):
    monkeypatch.setattr(graph_hunter, "MAX_NODES", 2)
    monkeypatch.setattr(dry_run, "MAX_NODES", 2)
    options = {"params": {"forgets": True}, "strategy": "swarm"}
    with pytest.raises(ModelError, match="in_step fails in a run of 4 nodes"):
        api.hunt(FOLDER / "graphs.py", graph=nx.complete_graph(4), **options)


def test_json_names_its_ends_or_gives_their_positions():
    link = {"source": "a", "target": "b"}
    for document in [
        {"nodes": [{"id": name} for name in "abc"], "edges": [link]},
        {"nodes": [{"node_id": name, "hostname": "x"} for name in "abc"], "links": [link]},
        {"nodes": [{"name": name} for name in "cab"], "links": [{"source": 1, "target": 2}]},
        {"graph": {"nodes": {name: {} for name in "abc"}, "edges": [link]}},
    ]:
        assert_read(json.dumps(document), {"a": ["b"], "b": ["a"], "c": []}, ".json")


REFUSED = {
    "nested too deeply": '{"links":' + "[" * 100_000,
    "is not a node": '{"nodes": ["a"], "links": [{"source": "a", "target": "b"}]}',
    "ends at .0": '{"nodes": [1, 2], "links": [{"source": 0, "target": 1}]}',
    "not valid JSON": '{"links": [',
    "lacks a source": '{"links": [["a", "b"]]}',
    "for a node": '{"links": [{"source": null, "target": 1}]}',
    "same name": '{"nodes": [1, "1"], "links": []}',
    "several lists": '{"links": [1], "edges": [2]}',
}


@pytest.mark.parametrize("cause", REFUSED)
def test_a_refusal_names_its_cause(cause, tmp_path):
    with pytest.raises(UsageError, match=f"site.json: .*{cause}"):
        read_saved(REFUSED[cause], tmp_path)
