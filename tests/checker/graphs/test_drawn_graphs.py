"""The graphs of a hunt are connected literals, and depend on their seed alone."""

from hashlib import sha256
from random import Random

import networkx as nx
import pytest

from roamcheck.checker.graphs.adjacency import node_names
from roamcheck.checker.graphs.drawing import SHAPES, draw_graph


@pytest.mark.parametrize("shape", dict.fromkeys(SHAPES))
def test_shape_is_connected_at_every_size(shape):
    for size in range(2, 34):
        graph = shape(size, Random(size))
        assert sorted(graph) == [*range(size)]
        assert nx.is_connected(graph)
        assert nx.number_of_selfloops(graph) == 0


def test_graphs_are_sorted_literals_of_every_size():
    graphs = [draw_graph(range(1, 9), Random(seed)) for seed in range(200)]
    assert {len(graph) for graph in graphs} == {*range(1, 9)}
    for graph in graphs:
        assert [*graph] == node_names(len(graph))
        assert graph == {u: [v for v in graph if u in graph[v]] for u in graph}


def test_names_sort_by_their_numbers():
    assert sorted(node_names(101)) == node_names(101)


def test_seeds_give_the_same_graphs_everywhere():
    graphs = [draw_graph(range(2, 33), Random(seed)) for seed in range(200)]
    assert sha256(repr(graphs).encode()).hexdigest()[:16] == "2271c1fa06983a3e"
