"""Files in formats that are not read get a refusal that names the cause."""

import pytest

from roamcheck.checker.graphs.readers import reading, size_limit
from roamcheck.nodes.errors import UsageError
from support.graph_files import read_saved as read

ODD = ["delay=5ms", "bw=10", "5ms", "0.5s", "10Mbps", "1Gbit/s", "2%", "-70dBm", "delay:5ms", "30m"]
ORDINARY = ["fe80::1", "2001:db8::5", "02:00:5e:10:00:db", "host:80", "10.0.0.1:80", "7", "1.5"]
ORDINARY += ["n1", "5G-mast", "5G", "12db", "1b", "dms", "c2VjcmV0MQ==", "fe80::1%eth0", "b-5m"]


@pytest.mark.parametrize("name", ODD + ORDINARY)
def test_attributes_and_quantities_are_names_only_under_a_header(name, tmp_path):
    text = f"a:x {name}\nb:y {name}\nc:z {name}\n"
    if name in ODD:
        with pytest.raises(UsageError, match="may be an attribute"):
            read(text, tmp_path)
        text = "source target\n" + text
    assert len(read(text, tmp_path).graph[name]) == 3


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("[nodes]\na: _\n[links]\na:b delay=5ms", r"line 1 .*\[nodes\]"),
        ("# Site\n\n```\na b\nb c\n```", "line 3 .*```"),
        ("// site\ngraph G\n{\na -- b\n}", "line 3 .*{"),
        ("*Vertices 2\n*Edges\n1 2", "line 2 .*Edges"),
        ('<?xml version="1.0"?><gexf><graph/></gexf>', "not valid GraphML"),
        ('{\n// site\n"links": []}', "not valid JSON.*line 2"),
    ],
)
def test_a_refusal_shows_the_foreign_line(text, cause, tmp_path):
    with pytest.raises(UsageError, match=cause):
        read(text, tmp_path)


@pytest.mark.parametrize("text", ['{"links": []}', "<graphml/>", 'Creator "x"\ngraph [ ]'])
def test_a_format_is_told_only_by_its_suffix(text, tmp_path):
    (tmp_path / "site.txt").write_text(text)
    with pytest.raises(UsageError, match="suffix"):
        reading.read_topology(tmp_path / "site.txt")


@pytest.mark.parametrize(
    "text",
    [
        "1 mill\n2 ford\n3 barn\n#\n1 2\n2 3\n",
        'a\t"old mill"\r\nb\tford\r\n # \r\na\tb\r\n',
        "# nodes\n1,mill\n2,ford\n3,barn\n# edges\n1,2\n2,3\n3,4\n",
        "1 10\n2 20\n3 30\n#\n1 2\n2 3\n",
        "1 mill\n2 ford\n3 barn\n#\n1 2\n#\n2 3\n",
    ],
)
def test_a_list_of_nodes_above_the_links_is_refused(text, tmp_path):
    with pytest.raises(UsageError, match="Trivial Graph Format"):
        read(text, tmp_path)


@pytest.mark.parametrize(
    "text",
    [
        "#\n# site\n#\na b\nb c\n#\nc d\n#\n",
        "a b\nb c\nc d\nd a\n#\na c\n",
        "source target\n1 mill\n2 ford\n#\n1 2\n",
        "s1 h1\ns2 h2\n# backbone\ns1 s2\n",
    ],
)
def test_a_remark_between_links_is_no_divider(text, tmp_path):
    assert len(read(text, tmp_path).graph) == 4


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
    with pytest.raises(UsageError, match="may list nodes"):
        read(text, tmp_path)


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
def test_a_large_graph_is_refused(form, tmp_path, monkeypatch):
    monkeypatch.setattr(size_limit, "MAX_GIVEN_NODES", 50)
    start, line, end = STARS[form]

    def star(size):
        return start + "".join(line.format(k=k) for k in range(1, size)) + end

    assert len(read(star(50), tmp_path).graph) == 50
    with pytest.raises(UsageError, match="has at least 51 nodes"):
        read(star(51), tmp_path)
    monkeypatch.setattr(reading, "MAX_CHARACTERS", 200)
    with pytest.raises(UsageError, match="over 200 characters"):
        read(star(50), tmp_path)
