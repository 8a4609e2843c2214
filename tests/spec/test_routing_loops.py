"""`no-routing-loop` skips verified brokers, and must agree with following every path."""

from __future__ import annotations

from collections.abc import Iterator

from hypothesis import example, given
from hypothesis import strategies as st

from roamcheck.model.papers.overlay import Overlay, OverlayView
from roamcheck.spec.messages import BrokerId, Entry, FilterId, SubscriberId
from roamcheck.spec.properties import no_routing_loop
from roamcheck.spec.state import Broker, Subscriber

BROKERS = [BrokerId(b) for b in ("b1", "b2", "b3", "b4")]
S = SubscriberId("s1")
ENTRIES = st.lists(st.sampled_from([*BROKERS, S, SubscriberId("s2")]), max_size=2, unique=True)


def view_of(links: frozenset[tuple[str, str]], hops: dict[str, list[str]]) -> OverlayView:
    overlay = Overlay(
        tuple(sorted((BrokerId(u), BrokerId(v)) for u, v in links)),
        tuple((b, None) for b in BROKERS),
    )
    return OverlayView(
        overlay,
        {
            b: Broker(
                b,
                overlay.neighbours(b),
                (),
                (),
                tuple(Entry(FilterId(f"f{k}"), y, S) for k, y in enumerate(hops.get(b, []))),
            )
            for b in BROKERS
        },
    )


def broken_paths(view: OverlayView, home: str, path: tuple[str, ...]) -> Iterator[tuple[str, ...]]:
    """Yield every extension of `path` that does not end at the subscriber."""
    broker = view.brokers[BrokerId(path[-1])]
    hops = broker.next_hops(S)
    if not hops and len(path) > 1:
        yield (*path, "nowhere")
    for y in hops:
        if y == S and path[-1] == home:
            continue
        if y in path:
            yield (*path, y)
        elif y not in broker.neighbours:
            yield (*path, f"{y} (down)")
        else:
            yield from broken_paths(view, home, (*path, y))


@given(
    st.frozensets(st.sampled_from([(u, v) for u in BROKERS for v in BROKERS if u < v])),
    st.dictionaries(st.sampled_from(BROKERS), ENTRIES),
    st.sampled_from(BROKERS),
)
# a down link to a broker with a valid route
@example(frozenset({("b1", "b2"), ("b2", "b3")}), {"b1": ["s1"], "b2": ["b1"], "b3": ["b1"]}, "b1")
# a hop to an already visited broker without an entry
@example(frozenset({("b1", "b2"), ("b2", "b3")}), {"b1": ["s1"], "b3": ["b2"]}, "b1")
def test_routing_loop_detection_agrees_with_path_enumeration(
    links: frozenset[tuple[str, str]], hops: dict[str, list[str]], home: BrokerId
) -> None:
    view, s = view_of(links, hops), Subscriber(S, home, True, (), 0, (), (), ())
    broken = [walk for b in view.component(home) for walk in broken_paths(view, home, (b,))]
    violation = no_routing_loop(view, s)
    assert (violation is None) == (not broken)
    if violation is not None:
        path = dict(violation.values)["path"].split(" → ")
        assert path[0] == broken[0][0]
        assert tuple(path) in broken
