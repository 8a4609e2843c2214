"""Fault budgets by channel, node and group. `test_random_networks` compares them with an oracle."""

import json
from dataclasses import dataclass, replace
from itertools import permutations
from math import isqrt

import pytest

from roamcheck import ALL, Inject, ModelError, Network, Node, Open, check, load

WIRE = ("gateway", "ap")
RADIO = ("ap", "phone")


class Gateway(Node):
    def start(self):
        self.send("ap", "packet")


class AccessPoint(Node):
    def receive(self, sender, message):
        if message == "ack":
            self.cancel_timer("phone")
        else:
            self.timeout("phone")

    def timeout(self, name):
        self.send("phone", "packet")
        self.set_timer("phone")


class Phone(Node):
    def __init__(self):
        self.received = False

    def receive(self, sender, message):
        self.received = True
        self.send(sender, "ack")


def delivered(phone):
    return phone.received


def downlink(**options):
    nodes = {"gateway": Gateway(), "ap": AccessPoint(), "phone": Phone()}
    options = {"early_timeouts": 0, "eventually_always": [delivered], **options}
    return Network(nodes, [WIRE, RADIO], **options)


@dataclass(frozen=True)
class Peer:
    """Greets the others, and remembers who has greeted it."""

    others: frozenset
    heard: frozenset = frozenset()

    def start(self):
        return self, [(other, "hello") for other in sorted(self.others)]

    def receive(self, sender, message):
        return replace(self, heard=self.heard | {sender})


def peers(names="abc", **options):
    return Network({name: Peer(frozenset(names) - {name}) for name in names}, **options)


def missed_greetings(**options):
    """Return the sets of channels whose greeting can be missing at the end."""
    seen = set()

    def record(net):
        missing = (u + v for v, node in net.nodes.items() for u in node.others - node.heard)
        seen.add(" ".join(sorted(missing)))
        return True

    check(peers(when_quiescent=[record], **options))
    return seen


@pytest.mark.parametrize(
    ("losses", "status"),
    [
        ({RADIO: 1}, "holds"),
        ({"phone": ALL}, "holds"),  # an unlimited loss is fair
        ({"ap": ALL, WIRE: 0}, "holds"),
        ({}, "holds"),
        ({WIRE: 1}, "violated"),
        ({RADIO: ALL, WIRE: 1}, "violated"),
        ({"ap": 1}, "violated"),
    ],
)
def test_only_the_named_links_lose_messages(losses, status):
    assert check(downlink(losses=losses))["delivered"].status == status


@pytest.mark.parametrize(
    ("losses", "missed"),
    [
        ({("a", "b"): 1, ("b", "c"): 1}, {"", "ab", "bc", "ab bc"}),
        ({"a": 1}, {"", "ab", "ac", "ba", "ca"}),
        ({"a": 1, "b": 0}, {"", "ac", "ca"}),
        ({"a": 1, "b": 0, ("a", "c"): ALL}, {"", "ac", "ca"}),
    ],
)
def test_a_fault_is_charged_to_every_key_that_covers_it(losses, missed):
    assert missed_greetings(losses=losses) == missed


@pytest.mark.parametrize("group", [("a", "b"), frozenset("ab")])
def test_a_group_shares_its_crashes(group):
    seen = set()

    def record(net):
        seen.add("".join(sorted(net.down)))
        return True

    check(Network(dict.fromkeys("abc", Peer(frozenset())), crashes={group: 1}, always=[record]))
    assert seen == {"", "a", "b"}


@pytest.mark.parametrize("order", ["fifo", "any"])
@pytest.mark.parametrize("count", [1, ALL])
@pytest.mark.parametrize("name", ["losses", "duplicates", "disconnects"])
def test_a_key_that_covers_everything_equals_a_plain_budget(name, count, order):
    plain, keyed = (check(peers("ab", order=order, **{name: n})) for n in (count, {"a": count}))
    assert keyed.stats.states == plain.stats.states
    assert keyed.stats.transitions == plain.stats.transitions


@pytest.mark.parametrize(
    ("options", "text"),
    [
        ({"losses": {"fone": 1}}, "losses: there is no node 'fone'"),
        ({"duplicates": {("ap", "fone"): 1}}, "there is no node 'fone'"),
        ({"crashes": {("ap", "fone"): 1}}, "there is no node 'fone'"),
        ({"losses": {("gateway", "phone"): 1}}, "never linked"),
        ({"disconnects": {("gateway", "phone"): 1}}, "never linked"),
        ({"disconnects": {("ap", "ap"): 1}}, "from itself"),
        ({"losses": {("ap", "gateway"): 1}}, "gateway has no receive handler"),
        ({"losses": {WIRE: 1}, "synchronous": [WIRE]}, "synchronous link"),
        ({"losses": {"gateway": 1}, "synchronous": [WIRE]}, "no link that can fail"),
        ({"losses": {("gateway", "ap", "phone"): 1}}, "a node or a pair"),
        ({"losses": {frozenset(RADIO): 1}}, "a node or a pair"),
        ({"losses": {RADIO: -1}}, "non-negative integer"),
        ({"losses": [RADIO]}, "or a dict"),
        ({"crashes": {(): 1}}, "at least one node"),
        ({"crashes": {("ap", "ap"): 1}}, "each only once"),
        ({"losses": {RADIO: 1}, "transport": "tcp"}, "cannot be combined"),
        ({"duplicates": {RADIO: ALL}, "latency": 1}, "cannot be combined"),
    ],
)
def test_an_impossible_key_is_refused(options, text):
    with pytest.raises(ModelError, match=text):
        check(downlink(**options))


class Caller(Node):
    def start(self):
        self.open("b")


@dataclass(frozen=True)
class FrozenCaller:
    def start(self):
        return self, [Open("b")]


class Callee(Node):
    def receive(self, sender, message):
        pass


@pytest.mark.parametrize("caller", [Caller, FrozenCaller])
def test_a_key_may_name_a_link_that_a_node_opens(caller):
    network = Network({"a": caller(), "b": Callee()}, links=[], disconnects={("a", "b"): 1})
    assert check(network).stats.states > check(replace(network, disconnects=0)).stats.states


def nobody_is_alone(node: Peer):
    return bool(node.heard)


@pytest.mark.parametrize(
    "options",
    [
        {"losses": {"a": 1, "b": 1, "c": 1}},
        {"losses": {"a": 2, "b": 2, "c": 2}},
        {"losses": dict.fromkeys(permutations("abc", 2), 1)},
        {"duplicates": {"a": 1, "b": 1, "c": 1}},
        {"disconnects": {("a", "b"): 1, ("c", "a"): 1, ("b", "c"): 1}},
        {"crashes": {("a", "b"): 1, ("a", "c"): 1, ("b", "c"): 1}},
    ],
)
def test_symmetry_renames_the_counters(options):
    network = peers(when_quiescent=[nobody_is_alone], **options)
    full = check(network)
    reduced = check(replace(network, symmetric=[("a", "b", "c")]))
    assert "symmetry" in reduced.stats.reductions
    assert full.stats.states / 6 <= reduced.stats.states < full.stats.states / 3
    assert reduced["nobody_is_alone"].status == full["nobody_is_alone"].status


@dataclass(frozen=True)
class Repeater:
    other: str
    count: int = 0

    def start(self):
        return self, [(self.other, 1), (self.other, 2)]

    def receive(self, sender, message):
        return replace(self, count=self.count + 1)


def off_by_at_most_one(node: Repeater):
    return 1 <= node.count <= 3


@pytest.mark.parametrize("name", ["losses", "duplicates"])
def test_symmetry_does_not_give_a_channel_the_others_budget(name):
    network = Network(
        {"a": Repeater("b"), "b": Repeater("a")},
        when_quiescent=[off_by_at_most_one],
        **{name: {("a", "b"): 1, ("b", "a"): 1}},
    )
    full = check(network).stats.states
    reduced = check(replace(network, symmetric=[("a", "b")]))
    # The two directions are independent, so states are pairs, and orbits unordered pairs.
    assert (reduced.ok, reduced.stats.states) == (True, (full + isqrt(full)) // 2)


@pytest.mark.parametrize(
    "options",
    [
        {"losses": {("a", "b"): 1}},
        {"losses": {"a": 1, "b": 1, ("a", "b"): 0}},
        {"duplicates": {("a", "b"): 1, ("b", "a"): 2}},
        {"crashes": {"a": 1}},
    ],
)
def test_a_budget_that_tells_nodes_apart_turns_symmetry_off(options):
    result = check(peers("ab", symmetric=[("a", "b")], **options))
    assert result.stats.states == check(peers("ab", **options)).stats.states
    assert any(f"{next(iter(options))} tells a and b apart" in text for text in result.warnings)


def test_the_fault_model_words_each_key():
    system = load(
        downlink(
            losses={RADIO: 1, "gateway": 0},
            duplicates={"phone": 2, RADIO: 0},
            disconnects={RADIO[::-1]: ALL},
            crashes={("phone", "ap"): 1},
        )
    )
    assert system.fault_model()[1:-2] == [
        "the link ap→phone loses at most 1 message",
        "the link ap→phone duplicates no messages",
        "the links of phone duplicate at most 2 messages in all",
        "at most 1 crash of ap or phone, followed by a restart",
        "any number of disconnects on the link between ap and phone",
    ]
    assumptions = json.loads(json.dumps(system.settings()))["assumptions"]
    assert assumptions["losses"] == {"ap→phone": 1, "gateway": 0}
    assert assumptions["crashes"] == {"phone,ap": 1}


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("losses", "losses on the link b→a affected no message"),
        ("duplicates", "duplicates on the link b→a affected no message"),
    ],
)
def test_a_key_that_affects_no_message_is_unreached(name, text):
    nodes = dict.fromkeys("abc", Peer(frozenset())) | {"a": Peer(frozenset("b"))}
    result = check(Network(nodes, **{name: {("a", "b"): 1, ("b", "a"): 1}}))
    assert [gap.text.partition(":")[0] for gap in result.unreached if gap.kind == "fault"] == [text]


def test_idle_links_and_groups_are_unreached():
    nodes = dict.fromkeys("abcd", Peer(frozenset()))
    faults = {"disconnects": {("c", "d"): 1}, "crashes": {("c", "d"): 1}}
    result = check(Network(nodes, moves=[Inject("a", "hello")], **faults))
    assert [gap.text.partition(" affected")[0] for gap in result.unreached] == [
        "disconnects on the link between c and d",
        "crashes of c or d",
    ]


@pytest.mark.parametrize(
    ("own", "override", "status"),
    [(1, {RADIO: 1}, "holds"), (1, {}, "holds"), ({RADIO: 1}, 1, "violated")],
)
def test_an_override_replaces_the_whole_budget(own, override, status):
    assert check(load(downlink(losses=own), losses=override))["delivered"].status == status


def test_keys_that_allow_nothing_assume_what_no_budget_does():
    nothing = {name: {RADIO: 0} for name in ("losses", "duplicates", "disconnects")}
    assert load(downlink(**nothing)).heading() == load(downlink()).heading()


def test_a_state_shows_what_is_left_of_each_key():
    keyed = {"losses": {WIRE: 1, "phone": ALL}, "crashes": {RADIO: 1}, "disconnects": {RADIO: 2}}
    net = downlink(**keyed, eventually_always=[], always=[delivered])
    trace = check(net, first=True)["delivered"].trace
    slots = zip(trace.model.layout.slots, trace.vectors[0], strict=True)
    show = trace.system.presenter.labelled_slot_lines
    text = "\n".join(line for slot, value in slots for line in show(slot, value))
    assert "losses={gateway→ap: 1, phone: ALL}, duplicates=0" in text
    assert "remaining: {ap,phone: 1}" in text
    assert "remaining: {ap,phone: 2}" in text
