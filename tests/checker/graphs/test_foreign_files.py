"""Files in formats that are not read get a warning, or a refusal that names the cause."""

from unittest.mock import patch

import networkx as nx
import pytest

from roamcheck.checker.graphs.readers import edge_lists, size_limit
from roamcheck.checker.graphs.readers.reading import FORMATS, read_topology
from roamcheck.nodes.errors import UsageError

ODD = ["delay=5ms", "bw=10", "5ms", "0.5s", "10Mbps", "1Gbit/s", "2%", "-70dBm", "delay:5ms", "30m"]
ORDINARY = ["fe80::1", "2001:db8::5", "02:00:5e:10:00:db", "host:80", "10.0.0.1:80", "7", "1.5"]
ORDINARY += ["n1", "5G-mast", "5G", "12db", "1b", "dms", "c2VjcmV0MQ==", "fe80::1%eth0", "b-5m"]


def read(text, folder):
    (folder / "site").write_text(text)
    return read_topology(folder / "site")


@pytest.mark.parametrize("name", ODD + ORDINARY)
def test_only_attributes_and_quantities_are_doubted(name, tmp_path):
    guess = read(f"a:x {name}\nb:y {name}\nc:z {name}\n", tmp_path).guess
    if name in ODD:
        assert guess.code == "ambiguous-graph"
        assert name in guess
    else:
        assert guess is None


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("[nodes]\na: _\n[links]\na:b delay=5ms", "line 1 begins a section"),
        ("# site\r\n[[link]]\r\nsource = 'a'\r\n", "line 2 begins a section"),
        ("# Site\n\n```\na b\nb c\n```", "line 3 is a Markdown fence"),
        ('~~~json\n{"links": [{"source": "a", "target": "b"}]}\n~~~', "line 1 is a Markdown fence"),
    ],
)
def test_a_refusal_names_the_cause_and_the_formats(text, cause, tmp_path):
    with pytest.raises(UsageError, match=f"{cause}.*{FORMATS}"):
        read(text, tmp_path)


def test_damaged_json_is_not_taken_for_sections(tmp_path):
    with pytest.raises(UsageError, match="not valid JSON"):
        read('{"links":\n[null]\n', tmp_path)


@pytest.mark.parametrize(
    ("text", "is_doubted"),
    [
        ("1 mill\n2 ford\n3 barn\n#\n1 2\n2 3\n", True),
        ('a\t"old mill"\r\nb\tford\r\n # \r\na\tb\r\n', True),
        ("# nodes\n1,mill\n2,ford\n3,barn\n# edges\n1,2\n2,3\n3,4\n", True),
        ("1 10\n2 20\n3 30\n#\n1 2\n2 3\n", True),
        ("#\n# site\n#\na b\nb c\n#\nc d\n#\n", False),
        ("a b\nb c\nc d\nd a\n#\na c\n", False),
        ("source target\n1 mill\n2 ford\n#\n1 2\n", False),
    ],
)
def test_a_list_of_nodes_above_the_links_is_doubted(text, is_doubted, tmp_path):
    guess = read(text, tmp_path).guess
    assert ("Trivial Graph Format" in guess) if is_doubted else guess is None


@pytest.mark.parametrize("end", ['{"address": "hub"}', "{}", '{"id": null}', "null"])
def test_an_end_without_a_name_is_refused_with_its_link_and_the_keys(end, tmp_path):
    links = f'{{"source": "a", "target": "b"}}, {{"source": "a", "target": {end}}}'
    with pytest.raises(UsageError, match=r"link 2 .*id, node_id, key, name"):
        read(f'{{"links": [{links}]}}', tmp_path)


@pytest.mark.parametrize(
    ("heading", "divider"),
    [
        ("", "# edges (from to)"),
        ("", "% --- 2 links: a b ---"),
        ("", "// source -> target"),
        ("# nodes (id label)", "# who hears whom"),
        ("# Vertices", ""),
    ],
)
def test_a_heading_in_more_words_divides_nodes_from_links(heading, divider, tmp_path):
    text = f"{heading}\n1 mill\n#\n2 ford\n3 barn\n{divider}\n1 2\n2 3\n"
    assert "may list nodes" in read(text, tmp_path).guess


def test_a_remark_between_links_is_no_divider(tmp_path):
    assert read("s1 h1\ns2 h2\n# backbone\ns1 s2\n", tmp_path).guess is None


def test_many_dividers_take_linear_work(tmp_path):
    text = "".join(f"n{k} n{k + 1}\n#\n" for k in range(300))
    with patch.object(edge_lists, "ends", wraps=edge_lists.ends) as ends:
        assert len(read(text, tmp_path).graph) == 301
    assert ends.call_count < 10 * 300


# The start, one line and the end of a file. Each line adds one node to the hub, node 0.
STARS = {
    "edge list": ("", "0 {k}\n", ""),
    "table": ("Site\nkm;target;source\n", "{k}.5;{k};0\n", ""),
    "JSON": ('{"links": [', '{{"source": 0, "target": {k}}},', '{"source": 0, "target": 1}]}'),
    "GML": ("graph [ node [ id 0 ] # node [\n", 'node [ id {k} note "node [" ]\n', "]"),
    "GraphML": (
        '<graphml xmlns="http://graphml.graphdrawing.org/xmlns"><graph><!-- <node id="x"/> -->',
        '<node id="{k}"/><edge source="0" target="{k}"/>',
        "</graph></graphml>",
    ),
}


@pytest.mark.parametrize("form", STARS)
def test_a_large_graph_is_refused_before_it_is_built(form, tmp_path, monkeypatch):
    monkeypatch.setattr(size_limit, "MAX_GIVEN_NODES", 50)
    start, line, end = STARS[form]

    def star(size):
        return start + "".join(line.format(k=k) for k in range(1, size)) + end

    assert len(read(star(50), tmp_path).graph) == 50
    monkeypatch.setattr(nx.Graph, "__init__", lambda *_, **__: pytest.fail("a graph was built"))
    with pytest.raises(UsageError, match="site: has at least 51 nodes"):
        read(star(52), tmp_path)  # one more, since the first line may be a header
