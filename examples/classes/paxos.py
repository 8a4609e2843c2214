"""Single-decree Paxos with three servers and two clients: 16,668 states, as in Stateright."""

from typing import NamedTuple

from roamcheck import LATER, Network, Node

SERVERS = ("s0", "s1", "s2")
CLIENTS = ("c0", "c1")
QUORUM = 2


class Proposal(NamedTuple):
    client: str
    value: str


class Server(Node):
    def __init__(self):
        self.ballot = (0, "")
        self.proposal = None
        self.promises = {}  # what each server had accepted when it promised
        self.acceptors = set()
        self.accepted = None  # (ballot, proposal)
        self.decided = False

    def receive(self, sender, message):
        match message:
            case ("get", _) if self.decided:
                self.send(sender, ("get-ok", self.accepted[1].value))
            case _ if self.decided:
                return LATER
            case ("put", value) if self.proposal is None:
                self.propose(Proposal(sender, value))
            case ("prepare", ballot) if ballot > self.ballot:
                self.ballot = ballot
                self.send(sender, ("promise", ballot, self.accepted))
            case ("promise", self.ballot, accepted):
                self.count_promise(sender, accepted)
            case ("accept", ballot, proposal) if ballot >= self.ballot:
                self.accept(ballot, proposal)
                self.send(sender, ("accepted", ballot))
            case ("accepted", self.ballot):
                self.count_acceptance(sender)
            case ("decided", ballot, proposal):
                self.accept(ballot, proposal)
                self.decided = True
            case _:
                return LATER  # as in Stateright, an ignored message stays in the network

    def propose(self, proposal):
        self.proposal = proposal
        self.ballot = (self.ballot[0] + 1, self.name)
        self.broadcast(SERVERS, ("prepare", self.ballot))
        self.count_promise(self.name, self.accepted)

    def count_promise(self, server, accepted):
        self.promises[server] = accepted
        if len(self.promises) == QUORUM:
            if earlier := [vote for vote in self.promises.values() if vote]:
                _, self.proposal = max(earlier)
            self.broadcast(SERVERS, ("accept", self.ballot, self.proposal))
            self.accept(self.ballot, self.proposal)
            self.count_acceptance(self.name)

    def accept(self, ballot, proposal):
        self.ballot = ballot
        self.accepted = (ballot, proposal)

    def count_acceptance(self, server):
        self.acceptors.add(server)
        if len(self.acceptors) == QUORUM:
            self.decided = True
            self.broadcast(SERVERS, ("decided", self.ballot, self.proposal))
            self.send(self.proposal.client, ("put-ok", self.proposal.value))


class Client(Node):
    """Writes a value through one server, then reads through another."""

    def __init__(self, value, writes_to, reads_from):
        self.value = value
        self.writes_to = writes_to
        self.reads_from = reads_from
        self.awaits = "put-ok"

    def start(self):
        self.send(self.writes_to, ("put", self.value))

    def receive(self, server, message):
        if message[0] != self.awaits:
            return LATER
        if self.awaits == "put-ok":
            self.send(self.reads_from, ("get", None))
            self.awaits = "get-ok"
        else:
            self.awaits = None


class Operation(NamedTuple):
    kind: str
    value: str | None
    after: int  # how many operations the other client had completed when this one began
    is_complete: bool = False


class History(Node):
    """A monitor that records the clients' operations for the linearizability check."""

    def __init__(self):
        self.operations = [[] for _ in CLIENTS]

    def sent(self, sender, to, message):
        if sender in CLIENTS:
            client = CLIENTS.index(sender)
            after = sum(operation.is_complete for operation in self.operations[1 - client])
            self.operations[client].append(Operation(*message, after))

    def arrived(self, sender, to, message):
        if to in CLIENTS:
            operations = self.operations[CLIENTS.index(to)]
            operations[-1] = operations[-1]._replace(value=message[1], is_complete=True)


def can_linearize(operations, register, positions):
    """Return whether each client's operations from its position on have a legal interleaving."""
    heads = {c: operations[c][n] for c, n in enumerate(positions) if n < len(operations[c])}
    if not any(operation.is_complete for operation in heads.values()):
        return True
    return any(
        positions[1 - client] >= operation.after
        and (operation.kind == "put" or operation.value == register)
        and can_linearize(
            operations, operation.value, [n + (c == client) for c, n in enumerate(positions)]
        )
        for client, operation in heads.items()
    )


def linearizable(history):
    """the history is linearizable"""
    return can_linearize(history.operations, None, [0, 0])


def chosen(net):
    """a client reads a written value"""
    return any(message[0] == "get-ok" and message[1] is not None for *_, message in net.in_flight)


def paxos():
    nodes = {name: Server() for name in SERVERS}
    nodes |= {"c0": Client("A", "s0", "s1"), "c1": Client("B", "s1", "s2"), "history": History()}
    return Network(nodes, order="any", always=[linearizable], sometimes=[chosen])
