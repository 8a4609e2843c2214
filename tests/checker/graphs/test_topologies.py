"""Hunts on a user's own graph, and functions that ignore their graph."""

import json
import shutil
from inspect import getsource
from itertools import pairwise

import networkx as nx
import pytest

import roamcheck as api
from roamcheck import LinkDown, Network, Node
from roamcheck.checker.graphs.readers.reading import read_topology
from roamcheck.nodes.errors import UsageError
from support.commands import roamcheck as command
from support.contract import FOLDER
from support.graph_files import read_saved

MODEL = str(FOLDER / "graphs.py")
LINE = {"a": ["b"], "b": ["a", "c"], "c": ["b"]}
ROOT = "hub"
SITE = nx.cycle_graph([ROOT, "New York", "10.0.0.1", "sw-2", "net", "it's", "Zürich", 7])
SITE.add_node("spare")
QUICK = {"examples": 3, "first": True, "strategy": "swarm"}
GML = """graph [ node [ id 0 label "a" ] node [ id 1 label "b" ] node [ id 2 label "c" ]
edge [ source 0 target 1 ] edge [ source 0 target 1 ] edge [ source 1 target 2 ] ]"""


@pytest.fixture
def read(tmp_path):
    def graph_in(text, encoding="utf-8"):
        return read_saved(text, tmp_path, encoding).graph

    return graph_in


@pytest.mark.parametrize(
    "text",
    [
        "# sites\r\na  b # slow, old\r\n\r\nb\tc\r\nc b\r\nc c",
        "Links;;\nSource;Target;Weight\na;b;2,5\nb;c;1\n;;",
        'id,to,from,kind\n1,"a", "b",fibre\n2,b,c,radio',
        "A,B,km\na,b,1\nb,c,2",
        "From Site|To Site|Owner\na|b|x\nb|c|y",
        "sep=;\nSRC;DST\na;b\nSRC;DST\nb;c",
        "Our site\n\nfrom\tto\na\tb\nb\tc",
        "router,neighbour,cost\na,b,1\nb,c,1",
        "u v\na b\nb c",
        "node1 node2\na b\nb c",
        "source target km\na b 1,5\nb c 2,5",
        "a b {'weight': 1, 'km': 2}\nb c {}",
        "a -- b;\nb -> c",
        GML,
        "\n".join(nx.generate_graphml(nx.DiGraph(["ab", "bc"]))),
    ],
)
def test_a_file_is_read_as_people_save_it(read, text):
    assert read(text) == read(text, "utf-8-sig") == LINE


@pytest.mark.parametrize("encoding", ["cp1252", "utf-16", "utf-16-le"])
@pytest.mark.parametrize("text", ["Bern Zürich", GML.replace('"a"', '"Zürich"')])
def test_another_encoding_is_refused(read, text, encoding, tmp_path):
    with pytest.raises(UsageError, match=r"site.*save it as UTF-8"):
        read(text, encoding)


@pytest.mark.parametrize("kind", ["gztar", "bztar", "xztar", "zip"])
def test_a_compressed_file_is_refused(kind, tmp_path):
    with pytest.raises(UsageError, match="unpack it"):
        read_topology(shutil.make_archive(tmp_path / "site", kind, FOLDER, "graphs.py"))


def test_a_table_below_json_is_refused(read):
    with pytest.raises(UsageError, match="put # before"):
        read('{"site": 1, "day": 2}\na,b\nb,c')


def test_names_are_kept(read):
    assert [*read('"New York" sw-1.a')] == ["New York", "sw-1.a"]
    assert [*read("New York,Zu\u0308rich")] == ["New York", "Zürich"]
    assert [*read('{"links": [{"source": "u\\u0308", "target": "ü"}]}')] == ["ü"]
    assert len(read("node1 node2\nnode2 node3")) == 3
    assert [*read(GML.replace('"c"', '"a"'))] == ["a (0)", "a (2)", "b"]


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("", "no nodes"),
        ("a b\nc", "line 2 does not have two names"),
        ("a b c\nb c", "line 1 has 3 cells"),
        ("1 2\n2 3 1", 'line 2 has 3 cells.*"source target weight"'),
        ("a;b;5\nb;c;1", '"source;target;weight"'),
        ("a b 1,5\nb c 2,5", "3 cells"),
        ("signal\t1\t2\t-71.5", "4 cells"),
        ("von,nach,km\na,b,1", "3 cells"),
        ("source,target\na,b,c", "more columns than the header"),
        ("source target\nsource a", "source_node"),
        ("node1 node2 5\nx y 3", "3 cells"),
        ("node1 node2 fibre\nnode2 node3 radio", "3 cells"),
        ("a,b,10 km\nc,d,5 km", "3 cells"),
        ("s1 s2\nh1 h2\nh2 h3", "may be a header"),
        ("from,to", "no nodes"),
        ("from,to\n1,2\n#REF!,3", "for a name"),
        ("1,2\n2.0E+00,3", "one spelling"),
        ("a: b\nb: c", "for a name"),
        ("a,b\nb,,5", "two names"),
        ("a -> b 5\nb -> c 3", "several nodes"),
        ("3 2\n1 2\n2 3", "may be a header"),
        ("Site map\na b\nb c", "or a title"),
        ("0 1 0\n1 0 1\n0 1 0", "3 cells"),
        (",a,b,c\na,,1,\nb,1,,1\nc,,1,", "3 cells"),
        ("hier,dort\na,b\nb,c", "may be a header"),
        ("a b\nB a", "one spelling"),
        ('a,"b\nc",1', "unclosed quote"),
        ("<graphml>", "not valid GraphML"),
        ('{"nodes": []}', "JSON"),
    ],
)
def test_an_ambiguous_file_is_refused_with_the_cause(read, text, cause):
    with pytest.raises(UsageError, match=f"site[.a-z]*: .*{cause}"):
        read(text)


class Flood(Node):
    def __init__(self, near, is_root):
        self.near = near
        self.hops = 0 if is_root else None

    def start(self):
        if self.hops == 0:
            self.broadcast(self.near, 1)

    def receive(self, sender, hops):
        if self.hops is None and hops < 3:
            self.hops = hops
            self.broadcast(self.near, hops + 1)


def reached(b: Flood):
    return b.hops is not None or not b.near


def flood(graph, latency=None):
    nodes = {name: Flood(near, name == ROOT) for name, near in graph.items()}
    return Network(nodes, graph, latency=latency, when_quiescent=[reached])


def all_linked(net):
    return len(net.links) == 2 * (len(net.nodes) - 1)


def by_names(graph):
    nodes = {name: Flood([], False) for name in graph}
    return Network(nodes, pairwise(graph), may=[LinkDown], at_most=1, always=[all_linked])


def by_size(graph):
    return by_names([f"p{k}" for k in range(len(graph))])


def ignoring(graph):
    return by_names(LINE)


def only_in_a_property(graph):
    return Network(
        {"x": Flood([], False), "y": Flood([], False)}, always=[lambda x: len(graph) < 2]
    )


@pytest.mark.parametrize(
    "options",
    [{}, {"params": {"latency": 0.01}}, pytest.param({"workers": 2}, marks=pytest.mark.slow)],
)
def test_a_failure_is_shrunk_to_a_real_part_that_has_the_named_node(options):
    (finding,) = api.hunt(flood, graph=SITE, **QUICK, **options).findings
    part = nx.Graph(finding.graph)
    assert finding.outcome.failed
    assert (len(part), nx.eccentricity(part, ROOT)) == (4, 3)
    assert all(nx.relabel_nodes(SITE, str).has_edge(*link) for link in part.edges)


def test_the_fixture_takes_a_graph(roamcheck):
    roamcheck(MODEL, graph=nx.path_graph(2), examples=1).holds()


def test_a_graph_that_cannot_be_hunted_is_refused():
    for graph, cause in [(nx.path_graph(5001), "5,001 nodes"), ({1: ["1"]}, "2 nodes called")]:
        with pytest.raises(UsageError, match=cause):
            api.hunt(flood, graph=graph)
    with pytest.raises(UsageError, match="nodes does not apply"):
        api.hunt(flood, graph=LINE, nodes=3)
    with pytest.raises(UsageError, match="ignores its `graph`"):
        api.hunt(ignoring, graph=SITE)


def test_a_graph_that_is_not_used_as_it_seems_gets_a_warning():
    assert "`b` stands only for" in str(api.hunt(flood, graph=LINE, **QUICK).warnings)
    warnings = str(api.hunt(by_names, graph=nx.DiGraph(["ab", "ac"]), **QUICK).warnings)
    assert "reads no neighbours" in warnings
    assert "is directed" in warnings


@pytest.mark.parametrize("function", [ignoring, by_names, by_size, only_in_a_property])
def test_only_a_function_that_ignores_its_graph_is_hunted_on_its_own(function):
    result = api.hunt(function, nodes=2, **QUICK)
    assert (result.findings[0].graph == LINE) == (function is ignoring)
    assert ("--graph" in str(result.warnings)) == (function is ignoring)


@pytest.fixture
def models(tmp_path_factory):
    """A file of the models alone. A sweep of this file would bundle the whole suite."""
    imports = "from itertools import pairwise\nfrom roamcheck import LinkDown, Network, Node\n"
    path = tmp_path_factory.mktemp("models") / "floods.py"
    path.write_text(imports + "".join(map(getsource, (Flood, all_linked, by_names, by_size))))
    return path


def test_a_finding_lists_the_links_that_ran(models, tmp_path):
    model = f"{models}:by_size", "--nodes=2"
    assert "start: p0–p1" in command("hunt", *model, "--first", "-v", cwd=tmp_path).stdout
    command("sweep", *model, "--seeds=2", "--master=none", "--out=out", cwd=tmp_path)
    summary = json.loads(command("report", "out", "--json=-", cwd=tmp_path).stdout)
    assert "start: p0–p1" in str(summary["causes"])


def test_a_sweep_replays_and_resumes_only_on_the_same_graph(models, tmp_path):
    model = f"{models}:by_names"

    file = tmp_path / "elsewhere" / "site.csv"  # or it would count among the model's data
    file.parent.mkdir()
    work = tmp_path / "a" / "b"
    work.mkdir(parents=True)

    def sweep(text):
        file.write_text(text)
        words = f"--graph={file} --seeds=2 --master=none --out={tmp_path}/out --resume"
        return command("sweep", model, *words.split(), "--json=-", cwd=work)

    finding = json.loads(sweep("a 1,b.2\nb.2,c-3").stdout)["hunts"][0]["findings"][0]
    assert "b.2" in finding["graph"]
    assert "b.2" in command("replay", tmp_path / "out" / finding["trace"], "--model", model).stdout
    assert sweep("c-3;b.2\na 1;b.2").returncode == 1
    assert "its graph_checksum is" in " ".join(sweep("a 1,b.2\na 1,c-3").stderr.split())


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("source target\nNew York Boston", "more columns than the header"),
        ("link,cost\na,1\nb,2", "may be a header"),
        ("a,?", "for a name"),
        ("a\a b", "printable name"),
        ("<graphml><graph></graph><graph></graph></graphml>", "several graphs"),
        ("graph [ node", "not valid GML"),
    ],
)
def test_a_file_that_would_give_another_graph_is_refused(read, text, cause):
    with pytest.raises(UsageError, match=cause):
        read(text)


@pytest.mark.parametrize("text", [",a,b\n,b,c", "'a' 'b'\n'b' 'c'", "a|b||\nb|c||"])
def test_empty_columns_and_single_quotes_are_dropped(read, text):
    assert read(text) == LINE


def test_a_source_that_is_no_graph_is_refused(tmp_path):
    for source in [("a", "b")], {"a": "bc"}:
        with pytest.raises(UsageError, match="expected a file"):
            read_topology(source)
    with pytest.raises(UsageError, match="cannot be read"):
        read_topology(tmp_path / "missing")
