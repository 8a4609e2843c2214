"""A call is routed to a phone that moves from one mast to another."""

from dataclasses import dataclass

from roamcheck import Inject, Network, Walk


@dataclass(frozen=True)
class Mast:
    def receive(self, sender, call):
        return self, [("phone", call)]


@dataclass(frozen=True)
class Phone:
    rang: int = 0

    def receive(self, sender, call):
        return Phone(self.rang + 1)


def rings_once(phone):
    return phone.rang == 1


def call():
    nodes = {"north": Mast(), "south": Mast(), "phone": Phone()}
    moves = [Inject("north", "call"), Walk("phone", leaves="north", joins="south")]
    return Network(nodes, [("north", "phone")], moves, eventually_always=[rings_once])
