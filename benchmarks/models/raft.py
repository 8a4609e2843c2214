"""Raft's leader election and log replication, without crashes or message loss.

`terms` and `entries` bound the elections and the log.
`check` is "safety", "eventually_always" or "leads_to".
"""

from dataclasses import dataclass, replace

from roamcheck import Network


@dataclass(frozen=True)
class Server:
    name: str
    peers: frozenset[str]
    max_term: int
    max_entries: int
    term: int = 0
    role: str = "follower"
    voted_for: str | None = None
    votes: frozenset[str] = frozenset()
    log: tuple[int, ...] = ()  # the term of each entry
    commit: int = 0
    progress: frozenset[tuple[str, int, int]] = frozenset()  # (peer, next index, match index)

    def log_position(self):
        return (self.log[-1] if self.log else 0), len(self.log)

    def timers(self):
        if self.role != "leader":
            return {"election": 0.3} if self.term < self.max_term else {}
        lagging = {peer: 0.05 for peer, _, match in sorted(self.progress) if match < len(self.log)}
        return lagging | ({"request": 1} if len(self.log) < self.max_entries else {})

    def timeout(self, timer):
        if timer == "election":
            return self.start_election()
        if timer == "request":
            return replace(self, log=(*self.log, self.term))
        return self.replicate(timer)

    def start_election(self):
        term, votes = self.term + 1, frozenset({self.name})
        server = replace(self, term=term, role="candidate", voted_for=self.name, votes=votes)
        sends = [(peer, ("vote?", term, *self.log_position())) for peer in sorted(self.peers)]
        return server, sends

    def replicate(self, follower):
        next_index = next(index for peer, index, _ in self.progress if peer == follower)
        index = min(next_index, len(self.log) - 1)
        previous_term = self.log[index - 1] if index else 0
        message = ("append", self.term, index, previous_term, self.log[index], self.commit)
        return self, [(follower, message)]

    def receive(self, sender, message):
        kind, term, *body = message
        if term < self.term:
            return None
        server = self.step_down(term) if term > self.term else self
        if kind == "vote?" and server.voted_for is None and tuple(body) >= server.log_position():
            return replace(server, voted_for=sender), [(sender, ("vote", term))]
        if kind == "vote" and server.role == "candidate":
            return server.count_vote(sender)
        if kind == "append":
            return server.append_entry(sender, *body)
        if kind in ("ok", "no") and server.role == "leader":
            return server.record_reply(sender, kind == "ok", *body)
        return server

    def step_down(self, term):
        none = frozenset()
        return replace(self, term=term, role="follower", voted_for=None, votes=none, progress=none)

    def count_vote(self, voter):
        votes = self.votes | {voter}
        if 2 * len(votes) <= len(self.peers) + 1:
            return replace(self, votes=votes)
        progress = frozenset((peer, len(self.log), 0) for peer in self.peers)
        return replace(self, role="leader", votes=frozenset(), progress=progress)

    def append_entry(self, leader, index, previous_term, entry, leader_commit):
        server = replace(self, role="follower", votes=frozenset())
        if index > len(self.log) or (index and self.log[index - 1] != previous_term):
            return server, [(leader, ("no", self.term, index - 1))]
        log = self.log if self.log[index : index + 1] == (entry,) else (*self.log[:index], entry)
        commit = max(self.commit, min(leader_commit, index + 1))
        return replace(server, log=log, commit=commit), [(leader, ("ok", self.term, index + 1))]

    def record_reply(self, follower, is_ok, index):
        progress = frozenset(
            (peer, index, index if is_ok else match) if peer == follower else (peer, old, match)
            for peer, old, match in self.progress
        )
        copies = 1 + sum(match >= index for *_, match in progress)
        can_commit = is_ok and 2 * copies > len(self.peers) + 1 and self.log[index - 1] == self.term
        commit = max(self.commit, index) if can_commit else self.commit
        return replace(self, progress=progress, commit=commit)


def one_leader(a: Server, b: Server):
    return not (a.role == b.role == "leader" and a.term == b.term)


def logs_agree(a: Server, b: Server):
    committed = min(a.commit, b.commit)
    return a.log[:committed] == b.log[:committed]


def same_term(a: Server, b: Server):
    return a.term == b.term


def ahead(a: Server, b: Server):
    return a.term > b.term


PROPERTIES = {
    "safety": {},
    "eventually_always": {"eventually_always": [same_term]},
    "leads_to": {"leads_to": [(ahead, same_term)]},
}


def raft(servers=3, terms=2, entries=1, check="safety", symmetric=False):
    names = tuple(f"s{index}" for index in range(servers))
    nodes = {name: Server(name, frozenset(names) - {name}, terms, entries) for name in names}
    groups = [names] if symmetric else []
    always = [one_leader, logs_agree]
    return Network(nodes, early_timeouts=0, always=always, symmetric=groups, **PROPERTIES[check])
