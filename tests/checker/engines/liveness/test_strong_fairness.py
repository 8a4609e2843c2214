"""`strongly_fair` removes the cycles that dodge a recurring step, and no others."""

from dataclasses import replace

import pytest

from roamcheck import (
    ALL,
    Heal,
    LinkDown,
    LinkUp,
    ModelError,
    Network,
    Node,
    Partition,
    Program,
    ReplayMismatch,
    check,
    replay,
)

LINK = "source", "sink"
BOTH = ["walk", "deliver"]


class Sink(Node):
    has = False

    def receive(self, sender, message):
        self.has = self.has or message == "event"


class Receiver(Sink):
    pass


class Greeter(Sink):
    """Sends the event at each new contact."""

    def link_up(self, other):
        self.send(other, "event")

    def opened(self, other, instead_of):
        self.link_up(other)


class Actor(Sink):
    def actions(self):
        return ["idle"] if self.has else ["idle", "send"]

    def act(self, action):
        if action == "send":
            self.send("sink", "event")
            self.has = True


class Beacon(Sink):
    """Sends the event whenever no copy is in flight, even while it has no link."""

    def start(self):
        self.set_timer("sink")

    def timeout(self, name):
        self.send("sink", "event")
        self.start()


class Chooser(Beacon):
    def timeout(self, name):
        self.send("sink", self.choose(["event", "noise"]))
        self.start()


class Repeater(Sink):
    """Always has a copy in flight, until one arrives."""

    def start(self):
        self.send("sink", "event")

    def returned(self, other, message):
        self.start()


def arrives(sink):
    return sink.has


def all_have(node: Receiver):
    return node.has


def pair(source, strongly_fair, **keywords):
    defaults = {"transport": "link", "eventually_always": [arrives]}
    nodes = {"source": source(), "sink": Sink()}
    return Network(nodes, strongly_fair=strongly_fair, **defaults | keywords)


def contacts(source=Greeter, strongly_fair=BOTH, **keywords):
    return pair(source, strongly_fair, links=[], may=[LinkUp(*LINK), LinkDown(*LINK)], **keywords)


def partitioned(source, strongly_fair, **keywords):
    return pair(source, strongly_fair, may=[Partition(*LINK), Heal()], **keywords)


HOLDS = {
    "contacts": contacts,
    "unordered": lambda: contacts(order="any"),
    "lossy": lambda: contacts(losses=ALL),
    "instant": lambda: contacts(latency=(0, 1)),
    "beacon": lambda: contacts(Beacon, [*BOTH, "timeout"]),
    "act": lambda: pair(Actor, ["act"]),
    "a drop is no delivery": lambda: partitioned(Repeater, ["heal", "deliver"], return_lost="all"),
    "bare moves": lambda: replace(contacts(), may=[LinkUp, LinkDown]),
    "leads_to": lambda: contacts(eventually_always=[], leads_to=[(lambda sink: True, arrives)]),
}
VIOLATED = {
    "no move is owed": lambda: contacts(strongly_fair=["deliver"]),
    "no delivery is owed": lambda: contacts(strongly_fair=["walk"]),
    "choose stays unfair": lambda: contacts(Chooser, [*BOTH, "timeout"]),
    "each contact is too short": lambda: contacts(latency=(1, 2)),
    "the beacon misses each contact": lambda: contacts(Beacon),
    "no action is owed": lambda: pair(Actor, ["deliver"]),
    "the moves run out": lambda: contacts(at_most=4),
    "no heal is owed": lambda: partitioned(Repeater, ["deliver"], return_lost="all"),
    "it sends only while blocked": lambda: partitioned(Beacon, ["heal", "deliver"]),
}
engines = pytest.mark.parametrize(
    "options", [{"engine": "reference"}, {}, {"debug": True}], ids=["reference", "tabled", "arrays"]
)


@engines
@pytest.mark.parametrize("name", HOLDS)
def test_a_recurring_step_is_taken(name, options):
    network = HOLDS[name]()
    result = check(network, strict=False, **options)
    assert [result[prop].status for prop in result] == ["holds"]
    assert f"strong fairness of {', '.join(network.strongly_fair)}" in " ".join(str(result).split())
    assert check(replace(network, strongly_fair=[]), strict=False, **options).exit_code == 1


@engines
@pytest.mark.parametrize("name", VIOLATED)
def test_nothing_more_is_assumed(name, options):
    assert check(VIOLATED[name](), strict=False, **options)[arrives].status == "violated"


@pytest.mark.parametrize(
    ("keywords", "text"),
    [
        ({"strongly_fair": "walk"}, "must be a list"),
        ({"strongly_fair": True}, "must be a list"),
        ({"strongly_fair": ["LinkUp"]}, "choose from deliver, walk"),
        ({"strongly_fair": [LinkUp]}, "choose from deliver, walk"),
        ({"strongly_fair": ["timeout"]}, "matches nothing"),
        ({"strongly_fair": ["act"]}, "matches nothing"),
        ({"strongly_fair": ["crash"], "crashes": 1}, "matches nothing"),
        ({"transport": "tcp"}, "tcp"),
        ({"terminates": True}, "terminates judges only"),
        ({"concurrent_moves": 1}, "concurrent_moves judges only"),
        ({"latency": 1, "converges_within": 5}, "converges_within judges only"),
    ],
)
def test_it_is_refused_where_it_cannot_apply(keywords, text):
    with pytest.raises(ModelError, match=text):
        check(contacts(**keywords))


def test_it_is_refused_for_programs():
    class Idle(Program):
        async def main(self):
            pass

    with pytest.raises(ModelError, match="cannot be combined with a Program"):
        check(Network({"sink": Idle()}, eventually_always=[arrives], strongly_fair=["deliver"]))


def test_replay_rejects_a_cycle_that_is_only_weakly_fair(tmp_path):
    check(contacts(strongly_fair=["walk"]))[arrives].trace.save(tmp_path / "dodges.jsonl")
    with pytest.raises(ReplayMismatch, match="not strongly fair: deliver"):
        replay(tmp_path / "dodges.jsonl", contacts())


@pytest.mark.parametrize(("names", "status"), [(BOTH, "holds"), (["walk"], "violated")])
def test_a_scope_lets_strongly_fair_moves_go_on(names, status):
    def model(graph):
        first, *others = graph
        nodes = {first: Greeter()} | {name: Receiver() for name in others}
        moves = {"may": [LinkUp, LinkDown], "strongly_fair": names, "transport": "link"}
        return Network(nodes, graph, eventually_always=[all_have], **moves)

    assert check(model, nodes=2)["all_have"].status.startswith(status)
