"""Link-state routing, with a networkx graph in each node."""

import networkx as nx
from roamcheck import Network, Node

TOPOLOGY = nx.path_graph(["a", "b", "c"])


class Router(Node):
    def __init__(self, neighbours):
        self.neighbours = sorted(neighbours)
        self.graph = nx.Graph()
        self.graph.add_edges_from((self.name, other) for other in self.neighbours)

    def start(self):
        self.broadcast(self.neighbours, list(self.graph.edges))

    def receive(self, sender, edges):
        fresh = [edge for edge in edges if not self.graph.has_edge(*edge)]
        if fresh:
            self.graph.add_edges_from(fresh)
            self.broadcast([n for n in self.neighbours if n != sender], fresh)


def sound(r: Router):
    return all(TOPOLOGY.has_edge(u, v) for u, v in r.graph.edges)


def routes(r: Router):
    return nx.shortest_path_length(r.graph, r.name) == nx.shortest_path_length(TOPOLOGY, r.name)


def model():
    nodes = {name: Router(list(TOPOLOGY[name])) for name in TOPOLOGY}
    return Network(nodes, list(TOPOLOGY.edges), always=[sound], eventually_always=[routes])
