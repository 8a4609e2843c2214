"""A call is routed to a phone that moves from one mast to another."""

from roamcheck import Inject, Network, Node, Walk


class Mast(Node):
    def receive(self, sender, call):
        self.send("phone", call)


class Phone(Node):
    def __init__(self):
        self.calls = []

    def receive(self, sender, call):
        self.calls.append(call)


def rings_once(phone):
    return len(phone.calls) == 1


def call():
    nodes = {"north": Mast(), "south": Mast(), "phone": Phone()}
    moves = [Inject("north", "call"), Walk("phone", leaves="north", joins="south")]
    return Network(nodes, [("north", "phone")], moves, eventually_always=[rings_once])
