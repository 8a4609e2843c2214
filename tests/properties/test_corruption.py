"""The repair is not self-stabilizing: nothing corrects a next hop that was overwritten."""

import networkx as nx
from hypothesis import given
from hypothesis import strategies as st

from roamcheck import check

from .networks import REPAIRED, examples, first_state, layouts

LOST = "(lost)"  # the next hop of a route whose link went down


@examples(10)
@given(layouts(subscribers=1), st.data())
def test_the_repair_does_not_recover_from_one_corrupt_next_hop(layout, data):
    first = first_state(layout, ("publish",), ("e1",), protocol=REPAIRED)
    assert first.step("publish(p1, e1)").settle().nodes["s1"].received == ("e1",)

    # Choose a broker on the event's way, and point it anywhere but onwards.
    way = [*nx.shortest_path(first.graph, layout.publisher, layout.homes[0]), "s1"]
    name, onwards = data.draw(st.sampled_from([*nx.utils.pairwise(way)]))
    wrong = data.draw(st.sampled_from(sorted({LOST, *first.graph[name]} - {onwards})))
    corrupt = first.replace(**{name: first.nodes[name].rerouted("s1", wrong)})

    trace = check(corrupt, properties="eventual-delivery")["eventual-delivery"].trace
    assert trace.states[0] == corrupt
    assert trace.states[-1].nodes[name].direction("s1") == wrong
    assert trace.states[-1].nodes["s1"].received == ()
