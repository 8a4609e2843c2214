"""The servers and clients of examples/paxos.py, with a monitor for any number of clients.

Three clients give 1,194,428 states, as in Stateright.
"""

import sys
from dataclasses import dataclass, replace
from pathlib import Path

from roamcheck import Network

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "examples"))

from paxos import SERVERS, Client, Server, chosen, with_item


@dataclass(frozen=True)
class History:
    """Operations by client, as (kind, value, how many each client had completed at its start)."""

    completed: tuple
    pending: tuple

    def sent(self, sender, _, message):
        if message[0] not in ("put", "get"):
            return None
        client, value = int(sender[1]), message[2] if message[0] == "put" else None
        operation = (message[0], value, tuple(map(len, self.completed)))
        return replace(self, pending=with_item(self.pending, client, operation))

    def arrived(self, _, receiver, message):
        if message[0] not in ("put-ok", "get-ok"):
            return None
        client = int(receiver[1])
        kind, value, predecessors = self.pending[client]
        operation = (kind, value if kind == "put" else message[2], predecessors)
        completed = with_item(self.completed, client, (*self.completed[client], operation))
        return History(completed, with_item(self.pending, client, None))


def linearizable(history):
    """some sequential order of the operations explains every read"""

    def can_linearize(value, positions):
        if all(n >= len(done) for n, done in zip(positions, history.completed, strict=True)):
            return True
        for client, position in enumerate(positions):
            completed = history.completed[client]
            operations = [*completed, *filter(None, [history.pending[client]])]
            if position == len(operations):
                continue
            kind, operand, predecessors = operations[position]
            is_legal = kind == "put" or position == len(completed) or operand == value
            is_ready = all(n >= needed for n, needed in zip(positions, predecessors, strict=True))
            next_value = operand if kind == "put" else value
            next_positions = with_item(positions, client, position + 1)
            if is_ready and is_legal and can_linearize(next_value, next_positions):
                return True
        return False

    return can_linearize(None, (0,) * len(history.completed))


def paxos_clients(clients=3):
    nodes = {name: Server(name) for name in SERVERS}
    nodes |= {f"c{index}": Client(3 + index, "ABCDEF"[index]) for index in range(clients)}
    nodes["history"] = History(((),) * clients, (None,) * clients)
    return Network(nodes, order="any", always=[linearizable], sometimes=[chosen])
