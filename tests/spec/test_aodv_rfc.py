"""The route discovery rules of RFC 3561, sections 6.3 and 6.5."""

from random import Random

import pytest

from roamcheck.nodes.calls.answers import parse_outcomes
from roamcheck.spec.aodv import Careful, Packet, Route, Router, Rrep, Rreq, loop
from roamcheck.spec.aodv_rfc import RfcRouter
from support.tables import sample

ROUTER = RfcRouter("a", ("b", "c"))
REQUEST = Rreq(origin="o", number=3, request=2, target="x", known=0, hops=1)
BOTH_ROUTERS = pytest.mark.parametrize("router", [Router("a", ("b", "c")), ROUTER])


@BOTH_ROUTERS
def test_reply_timeout_doubles_and_packets_are_dropped_after_two_retries(router):
    router, sends = router.receive(None, Packet("x", "e"))
    for request_id, seconds in enumerate((2.8, 5.6, 11.2), 1):
        assert sends[0][1].request == request_id
        assert router.timers()["answer about x"] == seconds
        router, sends = router.timeout("answer about x")
    assert (router.waiting, sends) == ((), ())


@pytest.mark.parametrize(
    ("to", "message"),
    [
        ("o", REQUEST),
        ("o", REQUEST._replace(target="a")),
        ("x", Rrep("x", 1, 1, "o")),
        ("x", Rrep("x", 1, 1, "a")),
    ],
)
@BOTH_ROUTERS
def test_any_new_route_releases_buffered_packets_in_order(router, to, message):
    packets = [Packet(to, "2"), Packet(to, "1")]
    for packet in packets:
        router, _ = router.receive(None, packet)
    router, sends = router.receive("b", message)
    assert [send for send in sends if isinstance(send[1], Packet)] == [("b", p) for p in packets]
    assert f"answer about {to}" not in router.timers()


@BOTH_ROUTERS
def test_request_is_a_duplicate_only_with_the_same_origin_and_id(router):
    rng, seen = Random(0), set()
    for step in range(200):
        request = REQUEST._replace(origin=rng.choice("op"), request=rng.randint(1, 20))
        ((router, sends),) = parse_outcomes(router.receive("b", request), router, "receive")
        assert [*sends] == ([] if request in seen else [("c", request._replace(hops=2))])
        seen.add(request)
        if step == 10:
            router = router.restart()


def test_duplicate_request_releases_the_packets_for_its_previous_hop():
    router, _ = ROUTER.receive("b", REQUEST)
    router, _ = router.receive(None, Packet("c", "e"))
    assert router.receive("c", REQUEST)[1] == [("c", Packet("c", "e"))]


def test_previous_hop_route_is_not_advertised_and_ends_like_any_route():
    router, _ = ROUTER.receive("b", REQUEST)
    assert router.way("b") == "b"
    request = REQUEST._replace(origin="p", target="b")
    assert router.receive("c", request)[1] == [("b", request._replace(hops=2))]
    assert router.uses("b").timeout("neighbour b").way("b") == "b"
    for after in (router.timeout("neighbour b"), router.link_down("b")[0], router.restart()):
        assert (type(after), after.way("b")) == (RfcRouter, None)


def test_reply_from_its_target_is_forwarded_if_it_shortens_the_route():
    router, _ = ROUTER.with_route("c", Route("b", 2, 1)).receive("b", REQUEST)
    assert router.receive("c", Rrep("c", 1, 0, "o"))[1] == [("b", Rrep("c", 1, 1, "o"))]


def test_eleventh_request_waits_for_the_next_second_unless_a_route_appears():
    router = ROUTER
    for count, to in enumerate([*"0123456789", "o", "x", "x"]):
        router, sends = router.receive(None, Packet(to, "e"))
        assert bool(sends) == (count < 10)
    assert "answer about x" not in router.timers()
    router, _ = router.receive("b", REQUEST)
    router, sends = router.timeout("rate limit")
    assert [(hop, request.target) for hop, request in sends] == [("b", "x"), ("c", "x")]
    assert router.timers()["answer about x"] == 2.8


def has_loop(kind, careful, seed):
    """Run a line of four routers with random packets, message orders and timeouts."""
    rng, in_flight = Random(seed), []
    line = {"a": "b", "b": "ac", "c": "bd", "d": "c"}
    routers = {name: kind(name, tuple(near), careful) for name, near in line.items()}
    for _ in range(400):
        router = routers[rng.choice("abcd")]
        if in_flight and rng.random() < 0.5:
            sender, to, message = in_flight.pop(rng.randrange(len(in_flight)))
            router, result = routers[to], routers[to].receive(sender, message)
        elif router.timers() and rng.random() < 0.7:
            result = router.timeout(rng.choice([*router.timers()]))
        else:
            result = router.receive(None, Packet(rng.choice("abcd"), "e"))
        ((routers[router.me], sends),) = parse_outcomes(result, router, "step")
        in_flight += [(router.me, *send) for send in sends]
        if loop(routers.values()):
            return True
    return False


@pytest.mark.parametrize("raises", [True, False])
@pytest.mark.parametrize("kind", sample([Router, RfcRouter], rows=3, seed=1))
def test_random_runs_loop_only_if_expiry_keeps_the_sequence_number(kind, raises):
    assert any(has_loop(kind, Careful(raises=raises), seed) for seed in range(30)) != raises


def test_a_used_route_gets_exactly_one_more_lifetime():
    router = Router("a", ("b",)).with_route("x", Route("b", 2, 1)).uses("x")
    router = router.timeout("route to x")
    assert router.route("x") == Route("b", 2, 1)
    assert not router.timeout("route to x").route("x").valid
