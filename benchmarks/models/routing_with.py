"""The example `routing` with further keywords. It needs `examples/` on the path."""

from dataclasses import replace

from classes.routing import LINE, routing, shortest_routes

from roamcheck import ALL


def judged(net):
    """Its routers are not made for overlapping connections, and shrinking would be timed too."""
    shortest_routes(net)
    return True


def routing_with(graph=LINE, capacity=ALL, transport="link"):
    network = routing(graph, thrifty=False)
    return replace(network, capacity=capacity, transport=transport, when_quiescent=[judged])
