"""Networks whose counterexamples contain a step that the AODV correction changes."""

from dataclasses import dataclass

from roamcheck import Network, Inject
from roamcheck.spec.aodv import Packet, Router


@dataclass(frozen=True)
class Labelled(Router):
    label: str = "mine"


def pair(kind, invariant, inputs, **options):
    nodes = {"a": kind("a", ("b",)), "b": kind("b", ("a",))}
    return Network(nodes, [("a", "b")], inputs, always=[invariant], **options)


CROSSING = [Inject("a", Packet("b", "x")), Inject("b", Packet("a", "y"))]


def crossing(subclass=False):
    def one_request(a, b):
        return not (a.heard and b.heard)

    return pair(Labelled if subclass else Router, one_request, CROSSING)


def skipped():
    def first_request(b):
        return b.heard != (("a", 2),)

    inputs = [Inject("a", Packet("p", "x")), Inject("a", Packet("q", "y"))]
    return pair(Router, first_request, inputs, order="any")


def stalled():
    def never_stalls(a):
        return not (a.waiting and a.way("b"))

    return pair(Router, never_stalls, CROSSING)
