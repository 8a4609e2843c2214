"""A list that has a link in both directions is directed, so its other links are one-way."""

import json

import pytest

from support.graph_files import read_saved


def as_json(links, **keys):
    return json.dumps({"links": [{"source": u, "target": v} for u, v in links], **keys})


FORMS = {
    "header": lambda links: "src,dst,pdr\n" + "".join(f"{u},{v},0.9\n" for u, v in links),
    "reversed columns": lambda links: "dst;src\n" + "".join(f"{v};{u}\n" for u, v in links),
    "pairs": lambda links: "".join(f"{u} {v}\n" for u, v in links),
    "json": as_json,
}


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize(
    ("links", "has_one_way_links"),
    [
        ("ab bc cd", False),
        ("ab cb cd ab dd", False),  # neither a repeated row nor a lone node gives a direction
        ("ab ba bc cb cd dc", False),
        ("ab ba bc cb cd", True),
        ("ab ba bc cd", True),
    ],
)
def test_one_way_links_are_noticed(tmp_path, form, links, has_one_way_links):
    topology = read_saved(FORMS[form](links.split()), tmp_path)
    assert topology.graph == {"a": ["b"], "b": ["a", "c"], "c": ["b", "d"], "d": ["c"]}
    assert topology.was_directed == has_one_way_links


@pytest.mark.parametrize(("links", "is_directed"), [("ab bc", True), ("ab ba bc", False)])
def test_json_may_say_whether_it_is_directed(tmp_path, links, is_directed):
    text = as_json(links.split(), directed=is_directed)
    assert read_saved(text, tmp_path).was_directed == is_directed
