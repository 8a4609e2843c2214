"""A leader behind a one-way partition can send but not receive.

It never commits, and its heartbeats keep the follower from starting an election. The fix
(`--set fixed=true`) steps down after an unanswered heartbeat. One follower stands for the majority;
terms and the election itself are omitted.
"""

from roamcheck import Network, Node, Partition

HEARTBEAT_SECONDS = 3
ELECTION_SECONDS = (5, 6)


class Leader(Node):
    def __init__(self):
        self.committed = False

    def start(self):
        self.replicate()

    def timeout(self, name):
        self.replicate()

    def replicate(self):
        self.send("follower", "append")
        self.set_timer("heartbeat", HEARTBEAT_SECONDS)

    def receive(self, follower, ack):
        self.committed = True


class FixedLeader(Leader):
    def replicate(self):
        super().replicate()
        self.answered = False

    def receive(self, follower, ack):
        super().receive(follower, ack)
        self.answered = True

    def timeout(self, name):
        if self.answered:
            self.replicate()


class Follower(Node):
    def __init__(self):
        self.campaigning = False
        self.set_timer("election", ELECTION_SECONDS)

    def receive(self, leader, append):
        self.send(leader, "ack")
        self.set_timer("election", ELECTION_SECONDS)  # restarts the running timer

    def timeout(self, name):
        self.campaigning = True


def progress(leader, follower):
    assert leader.committed or follower.campaigning, "no commit and no election"


def deaf_leader(fixed=False, one_way=True):
    nodes = {"leader": FixedLeader() if fixed else Leader(), "follower": Follower()}
    moves = [Partition("follower", "leader", one_way=one_way)]
    return Network(nodes, moves=moves, latency=1, eventually_always=[progress])
