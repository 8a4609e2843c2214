"""Elections and heartbeats in the unmodified Raft library PySyncObj: pip install pysyncobj.

The library is not sans-I/O, so the model replaces its transport and poller; no socket is opened.
The clock stays at 0. A timeout moves one of the library's private deadlines into the past.
There are no client commands: the log holds only the entry that each new leader appends.
"""

from pysyncobj import SyncObj, SyncObjConf
from pysyncobj.node import Node as Address
from pysyncobj.transport import Transport

from roamcheck import Network, Node

DEADLINES = {
    "election": "_SyncObj__raftElectionDeadline",
    "heartbeat": "_SyncObj__newAppendEntriesTime",
}


class ModelTransport(Transport):
    """Hands the library's messages to the model's network."""

    def __init__(self, server):
        super().__init__(None, None, None)
        self.server = server

    def send(self, address, message):
        self.server.send(address.id, message)
        return True


class IdlePoller:
    def poll(self, timeout):
        """Return at once: there are no sockets to wait for."""


class Server(Node):
    stubs = {
        "pysyncobj.syncobj.monotonicTime": lambda node: 0,
        "pysyncobj.syncobj.createPoller": lambda node, kind: IdlePoller(),
        "random.random": lambda node: 0,  # only scales the election timeout
    }

    def __init__(self, names, elections, heartbeats):
        self.timeouts_left = {"election": elections, "heartbeat": heartbeats}
        self.transport = ModelTransport(self)
        peers = [Address(name) for name in names if name != self.name]
        config = SyncObjConf(autoTick=False)  # no thread
        self.raft = SyncObj(Address(self.name), peers, config, transport=self.transport)
        for peer in peers:
            self.transport._onNodeConnected(peer)

    def timers(self):
        name = "heartbeat" if self.raft._isLeader() else "election"
        return [name] if self.timeouts_left[name] else []

    def timeout(self, name):
        self.timeouts_left[name] -= 1
        setattr(self.raft, DEADLINES[name], -1)
        self.raft.doTick()

    def receive(self, sender, message):
        committed = self.raft.raftCommitIndex
        self.transport._onMessageReceived(Address(sender), message)
        self.raft.doTick()
        assert self.raft.raftCommitIndex >= committed, "the commit index decreased"


def one_leader_per_term(first: Server, second: Server):
    both_lead = first.raft._isLeader() and second.raft._isLeader()
    return not both_lead or first.raft._getTerm() != second.raft._getTerm()


def syncobj_cluster(servers=2, elections=1, heartbeats=1):
    names = tuple(f"s{number}" for number in range(1, servers + 1))
    return Network(
        {name: Server(names, elections, heartbeats) for name in names},
        always=[one_leader_per_term],
        harmless=["pysyncobj.dns_resolver._g_resolver"],  # created on first use, never queried
    )
