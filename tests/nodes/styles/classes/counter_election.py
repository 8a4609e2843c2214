"""Majority voting, with Counter, defaultdict and the walrus."""

from collections import Counter, defaultdict
from roamcheck import Network, Node


class Voter(Node):
    def start(self):
        self.send("teller", {"for": self.choose(("red", "blue"))})


class Teller(Node):
    winner = None

    def __init__(self, size):
        self.quorum = size // 2 + 1
        self.tally = Counter()
        self.backers = defaultdict(set)

    def receive(self, sender, ballot):
        self.tally.update([ballot["for"]])
        self.backers[ballot["for"]].add(sender)
        if (top := self.tally.most_common(1)[0])[1] >= self.quorum:
            self.winner = top[0]


def backed(teller):
    return teller.winner is None or len(teller.backers[teller.winner]) >= teller.quorum


def counted(teller):
    return all(teller.tally[c] == len(teller.backers[c]) for c in ("red", "blue"))


def elected(teller):
    return teller.winner is not None


def model(size=3):
    voters = {f"v{i}": Voter() for i in range(size)}
    return Network(
        {**voters, "teller": Teller(size)}, always=[backed, counted], eventually_always=[elected]
    )
