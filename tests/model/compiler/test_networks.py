"""Network semantics: published state counts, corner cases, and errors for invalid models."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from typing import Any

import pytest

from roamcheck import (
    ALL,
    LATER,
    Change,
    Close,
    Crash,
    Inject,
    LinkDown,
    Network,
    Open,
    Restart,
    Walk,
    check,
)
from roamcheck.checker.verdicts.verdict import Holds, Reachable, Unknown, Unreachable, Violated
from roamcheck.nodes.errors import ModelError
from support.networks import (
    Heart,
    Inn,
    Lamp,
    Listener,
    Player,
    Reader,
    Sender,
    Worker,
    assigns_without_return,
    async_receive,
    discards_result,
)


def verdicts(net: Network, **options: Any) -> dict[str, tuple[str, int | None]]:
    """Return each property's verdict type and trace length."""
    result = check(net, **options).lenient
    assert result.failure is None, result.failure
    summary = {}
    for name, verdict in result.verdicts.items():
        run = verdict.counterexample if isinstance(verdict, Violated) else None
        run = verdict.run if isinstance(verdict, Reachable) else run
        summary[name] = (type(verdict).__name__, None if run is None else run.length)
    return summary


# ---- published counts ----------------------------------------------------------------------------


def game(highest: int, **links: Any) -> Network:
    """Ping-pong up to a number."""

    def within(net: Any) -> bool:
        return all(player.count <= highest for player in net.nodes.values())

    nodes = {"ping": Player("pong", True), "pong": Player("ping")}
    return Network(nodes, order="any", constraint=within, **links)


@pytest.mark.parametrize(
    ("net", "states"),
    [
        (game(1, duplicates=ALL, losses=ALL), 14),
        (game(5, duplicates=ALL, losses=ALL), 4_094),
        (game(5), 11),
    ],
)
def test_ping_pong_state_counts_match_stateright(net: Network, states: int) -> None:
    assert check(net).stats.states == states


# ---- corner cases --------------------------------------------------------------------------------


def once(reader: Any) -> bool:
    return len(reader.got) == len(set(reader.got))


def arrives(reader: Any) -> bool:
    return "letter" in reader.got


def few_in_flight(net: Any) -> bool:
    return len(net.in_flight) <= 2


def done(worker: Any) -> bool:
    return False


def nowhere(net: Any) -> bool:
    return False


def early(worker: Any) -> bool:
    return bool(worker.tried <= 3)


def never_both_on(a: Lamp, b: Lamp) -> bool:
    return not (a.on and b.on)


GREETING = {"sender": Sender(("hello", "news", "news")), "reader": Reader()}
INNS = {"a": Inn(("reader",)), "b": Inn(), "reader": Reader()}
THERE_AND_BACK = [Walk("reader", "a", "b"), Walk("reader", "b", "a")]
BEATS = Network(
    {"heart": Heart(), "reader": Listener()}, eventually_always=[arrives], constraint=few_in_flight
)
LETTER = Network(INNS, [("a", "reader")], [Inject("a", "letter")], eventually_always=[arrives])
BACK = [*LETTER.moves, *THERE_AND_BACK]
SWITCHES = [[Inject(lamp, "on"), Inject(lamp, "off")] for lamp in ("a", "b")]


@pytest.mark.parametrize("engine", ["tabled", "reference"])
@pytest.mark.parametrize(
    ("net", "verdict"),
    [
        # returning None consumes the greeting, so it does not block the channel
        (Network(GREETING, always=[once]), ("Violated", 3)),
        # the reader gets the letter only if it must walk back
        (replace(LETTER, moves=BACK, world="ideal"), ("Holds", None)),
        (replace(LETTER, may=THERE_AND_BACK, at_most=2, world="ideal"), ("Violated", 2)),
        # in the real world, the letter may be returned after the reader is back
        (replace(LETTER, moves=BACK), ("Violated", 6)),
        # liveness holds without termination, even with unlimited (fair) loss
        (BEATS, ("Holds", None)),
        (replace(BEATS, losses=ALL), ("Holds", None)),
        # every execution leaves the state constraint, so liveness is undecided
        (
            Network({"worker": Worker()}, eventually_always=[done], constraint=early),
            ("Unknown", None),
        ),
        # no state satisfies the constraint
        (Network({"worker": Worker()}, always=[done], constraint=nowhere), ("Unknown", None)),
        # a transient violation counts
        (
            Network({"a": Lamp(), "b": Lamp()}, [], SWITCHES, always=[never_both_on]),
            ("Violated", 2),
        ),
    ],
)
def test_corner_case_networks_get_the_expected_verdict_in_each_engine(
    net: Network, verdict: tuple[str, Any], engine: str
) -> None:
    assert [*verdicts(net, engine=engine).values()] == [verdict]


# ---- disconnects, crashes and termination --------------------------------------------------------


def test_each_end_detects_a_disconnect_separately_under_realistic_assumptions() -> None:
    """The inn sends on a half-open link, and gets the letter back on detection."""
    away = replace(
        LETTER, moves=[Inject("a", "letter"), LinkDown("reader", "a")], eventually_always=[]
    )

    def kept(a: Inn) -> bool:
        return "letter" in a.kept

    def sent_into_the_void(net: Any) -> bool:
        return ("a", "reader", "letter") in net.in_flight and not net.nodes["reader"].got

    network = replace(away, sometimes=[kept, sent_into_the_void])
    real, ideal = check(network), check(replace(network, world="ideal"))
    assert real.stats.states > ideal.stats.states
    assert all(isinstance(verdict, Reachable) for verdict in real.verdicts.values())


def test_crashed_node_loses_messages() -> None:
    nodes = {"sender": Sender(("letter",)), "reader": Reader()}
    down = Network(nodes, moves=[[Crash("reader"), Restart("reader")]], eventually_always=[arrives])
    assert verdicts(down) == {"arrives": ("Violated", 3)}


def test_unreachable_goal_is_reported() -> None:
    result = check(Network(GREETING, sometimes=[arrives]))
    assert isinstance(result.verdicts["arrives"], Unreachable)


def test_infinite_execution_violates_termination() -> None:
    result = check(replace(BEATS, eventually_always=[], terminates=True))
    verdict = result.verdicts["rests"]
    assert isinstance(verdict, Violated)
    assert verdict.counterexample.loop is not None
    assert isinstance(check(Network(GREETING, terminates=True)).verdicts["rests"], Holds)


def test_property_of_quiescent_states_is_unknown_if_there_are_none() -> None:
    result = check(replace(BEATS, eventually_always=[], when_quiescent=[arrives]))
    assert isinstance(result.verdicts["arrives"], Unknown)


# ---- nondeterminism ------------------------------------------------------------------------------


@dataclass(frozen=True)
class Coin:
    side: str = ""

    def receive(self, _: Any, what: str) -> Iterator[Any]:
        yield Coin("heads")
        yield Coin("tails")


def lands(coin: Coin) -> bool:
    return coin.side == "tails"


def test_every_nondeterministic_outcome_of_a_handler_is_explored() -> None:
    result = verdicts(Network({"coin": Coin()}, moves=[Inject("coin", "flip")], sometimes=[lands]))
    assert result == {"lands": ("Reachable", 1)}


# ---- invalid models ------------------------------------------------------------------------------


def node(**methods: Callable[..., Any]) -> Any:
    """A node with these methods, and a field."""
    kind = type("Mine", (), {"__annotations__": {"n": Any}, "n": 0, **methods})
    return dataclass(frozen=True)(kind)()


def with_receive(handler: Callable[..., Any]) -> Network:
    """Return a network that calls this `receive` handler once."""
    return Network({"a": node(receive=handler), "b": Reader()}, moves=[Inject("a", "x")])


def test_properties_with_equal_names_are_all_checked() -> None:
    lamp = Network(
        {"a": Lamp()}, [], [Inject("a", "on")], always=[lambda a: True, lambda a: not a.on]
    )
    assert sorted(verdicts(lamp).values()) == [("Holds", None), ("Violated", 1)]


def test_fifo_duplicate_does_not_block_later_messages() -> None:
    nodes = {"sender": Sender(("news", "letter")), "reader": Listener()}
    twice = Network(nodes, duplicates=ALL)
    assert verdicts(replace(twice, eventually_always=[arrives])) == {"arrives": ("Holds", None)}


@dataclass(frozen=True)
class Alternator:
    """Sends two messages alternately, forever."""

    turn: int = 0

    def timers(self) -> Any:
        return {"reader": 1}

    def timeout(self, _: str) -> Any:
        return Alternator(1 - self.turn), [("reader", ("news", "letter")[self.turn])]


def test_message_sent_infinitely_often_eventually_arrives() -> None:
    net = Network(
        {"sender": Alternator(), "reader": Listener()}, losses=ALL, eventually_always=[arrives]
    )
    assert verdicts(net) == {"arrives": ("Holds", None)}


def test_initial_state_outside_the_constraint_is_excluded() -> None:
    result = check(Network({"worker": Worker(9)}, constraint=early, eventually_always=[done]))
    assert result.stats.states == 0
    assert isinstance(result.verdicts["done"], Unknown)


@dataclass
class MutableNode:
    def receive(self, _: str | None, message: str) -> Any:
        return None


@dataclass(frozen=True)
class EndlessResender:
    def receive(self, _: str | None, message: str) -> Any:
        return self, [("c", message)]

    def returned(self, other: str, message: str) -> Any:
        return self, [(other, message)]


SEEN: list[int] = []
TICKS = iter(range(1000))


def lit(p: Lamp) -> bool:
    return isinstance(p, Lamp)


@pytest.mark.parametrize(
    ("net", "message"),
    [
        (with_receive(lambda self, _, m: (self, ("b", m))), "expected a list of (to, message)"),
        (
            with_receive(lambda self, _, m: (self, [("b", m)], 1)),
            "expected a node or (node, sends)",
        ),
        (with_receive(lambda self, _, m: "x"), "'x'; expected a Mine"),
        (
            with_receive(lambda self, _, m: (self, [("c", m)])),
            "possible neighbours: b",
        ),
        (Network({"a": Reader([1])}), "a: field got: [1] is a list, which is mutable"),
        (
            with_receive(assigns_without_return),
            "Mine.receive discards its result; write `return replace(node, n=message)`",
        ),
        (
            Network({"a": node(timers=lambda self: None)}),
            "must return names or {name: seconds}, got None",
        ),
        (
            with_receive(lambda self, _, m: replace(self, n=[])),
            "field n: [] is a list, which is mutable",
        ),
        (with_receive(lambda self, _, m: (self, [("b", {})])), "{} is a dict, which is mutable"),
        (
            with_receive(lambda self, _, m: SEEN.append(1) or replace(self, n=len(SEEN))),
            "SEEN [] → [1]",
        ),
        (
            with_receive(lambda self, _, m: replace(self, n=next(TICKS))),
            "is not deterministic",
        ),
        (Network({}), "the network has no nodes"),
        (Network({"a": 3}), "int is not a node"),
        (Network({1: Reader()}), "node names must be strings"),
        (Network({"a": Reader}), "a is the class Reader itself: write Reader(…)"),
        (Network({"a": Reader("hey")}), "a: got='hey' is a string, not a tuple; write ('hey',)"),
        (
            with_receive(discards_result),
            "Mine.receive discards its result; write `return replace(node, n=message)`",
        ),
        (with_receive(async_receive), "write `def` instead of `async def`"),
        (Network({"a": node(recieve=lambda self, _, m: None)}), "did you mean receive?"),
        (Network({"a": Reader()}, [("a", "z")]), "there is no node 'z', only a"),
        (Network({"a": Reader()}, ["ab"]), "links must contain pairs"),
        (Network({"a": Reader()}, moves=[Inject("z", 1)]), "there is no node 'z', only a"),
        (Network({"a": Reader()}, moves=["a"]), "'a' is not a valid move"),
        (Network({"a": Heart(), "reader": Heart()}), "has no method `receive`"),
        (Network({"a": Reader()}, always=[arrives]), "there is no node 'reader', only a and `net`"),
        (
            Network({"a": Reader()}, always=[lambda a: None]),
            "returned None; a property must return True, False or",
        ),
        (Network({"a": Reader()}, always=[True]), "True is not a property"),
        (Network({"p": Reader()}, always=[lit]), "lit: node p is a Reader, not a Lamp"),
        (Network({"a": MutableNode()}), "is mutable; declare it with @dataclass(frozen=True)"),
        (Network({"a": Reader()}, order="random"), "choose from fifo, any"),
        (Network({"a": Reader()}, losses=-1), "a non-negative integer or ALL"),
        (Network({"a": Reader()}, losses="ALL"), "a non-negative integer or ALL"),
        (Network({"a": Reader()}, moves=Inject("a", "x")), "write moves=[…]"),
        (Network({"a": Reader()}, always=arrives), "always must be a list, got arrives"),
        (Network({"a": Reader()}, leads_to=[arrives, done]), "leads_to must contain pairs"),
        (Network([Reader(), Reader()]), "nodes must be a mapping"),
        (
            Network(
                {"a": EndlessResender(), "c": Reader()},
                [],
                [Inject("a", "x"), Walk("a", None, "c")],
            ),
            "a.returned keeps resending to a disconnected peer",
        ),
        (
            Network({"a": node(start=lambda self: LATER)}),
            "only receive, timeout and act can be deferred",
        ),
        (Network({"": Reader()}), "must not be empty"),
        (with_receive(lambda self, who, m: (self, [(who, m)])), "cannot send to None"),
    ],
)
def test_invalid_model_raises_a_one_line_error(net: Network, message: str) -> None:
    with pytest.raises(ModelError) as raised:
        check(net)
    assert message in str(raised.value)
    assert "\n" not in str(raised.value)


def two_at_once(net: Any) -> bool:
    return len(net.in_flight) < 2


@dataclass(frozen=True)
class PeerTimerSender:
    """Sends twice, from a timer that is named after the receiver."""

    left: int = 2

    def timers(self) -> dict[str, int]:
        return {"reader": 1} if self.left else {}

    def timeout(self, name: str) -> Any:
        return replace(self, left=self.left - 1), [(name, "news")]


@pytest.mark.parametrize(
    ("net", "note"),
    [
        (Network({"p": Lamp(), "q": Lamp()}, always=[lit]), "lit was checked only for p"),
        (Network({"p": Lamp()}, always=[lit]), None),
        (
            Network({"a": PeerTimerSender(), "reader": Reader()}, always=[two_at_once]),
            "two_at_once is violated if a timer fires while a message is in flight",
        ),
        (
            Network(
                {"a": PeerTimerSender(), "reader": Reader()},
                early_timeouts=ALL,
                always=[two_at_once],
            ),
            None,
        ),
    ],
)
def test_check_warns_when_the_model_limits_what_a_verdict_covers(
    net: Network, note: str | None
) -> None:
    warnings = "\n".join(each for each in check(net).warnings if each.code != "idle-network")
    assert (note in warnings) if note else not warnings


# ---- advanced keywords ---------------------------------------------------------------------------


def got_all(reader: Any) -> bool:
    return bool(reader.got == ("news", "news"))


def test_synchronous_message_is_delivered_in_the_sending_step() -> None:
    net = Network(GREETING, synchronous=[("sender", "reader")], always=[got_all])
    assert check(net).stats.states == 1
    assert verdicts(net) == {"got_all": ("Holds", None)}


@dataclass(frozen=True)
class Roamer:
    """Goes to another inn when it is told to."""

    got: tuple[str, ...] = ()
    came_from: str | None = None

    def receive(self, _: str | None, message: str) -> Any:
        if message == "go":
            return self, [Close("a"), Open("b")]
        return replace(self, got=(*self.got, message))

    def opened(self, other: str, instead_of: str | None) -> Any:
        return replace(self, came_from=instead_of)


def handed_over(net: Any) -> bool:
    return bool(net.nodes["reader"].came_from == "a" and ("b", "reader") in net.links)


def test_node_switches_peers_by_closing_one_link_and_opening_another() -> None:
    nodes = {"a": Inn(("reader",)), "b": Inn(), "reader": Roamer()}
    net = Network(
        nodes, [("a", "reader")], [Inject("reader", "go")], eventually_always=[handed_over]
    )
    assert verdicts(net) == {"handed_over": ("Holds", None)}


@dataclass(frozen=True)
class Retransmitter:
    """Resends every returned message."""

    def start(self) -> Any:
        return self, [("reader", "letter")]

    def returned(self, other: str, message: str) -> Any:
        return self, [(other, message)]


@pytest.mark.parametrize(("return_lost", "verdict"), [(True, "Holds"), (False, "Violated")])
def test_lost_messages_return_to_the_sender_if_loss_notification_is_on(
    return_lost: bool, verdict: str
) -> None:
    nodes = {"sender": Retransmitter(), "reader": Reader()}
    net = Network(nodes, losses=2, return_lost=return_lost, eventually_always=[arrives])
    assert verdicts(net)["arrives"][0] == verdict


def enters(environment: int) -> Change | str:
    """Open a link while the capacity `environment` is positive."""
    if environment == 0:
        return "there is no room"
    return Change(opens=[("reader", "a")], tells=[("a", "letter")], environment=environment - 1)


def shrinks(environment: int) -> Change | str:
    return Change(environment=environment - 1) if environment > 1 else "it is as small as can be"


@pytest.mark.parametrize(
    ("room", "reached"), [(0, "Unreachable"), (1, "Reachable"), (2, "Reachable")]
)
def test_custom_environment_action_reads_the_environment_state(room: int, reached: str) -> None:
    nodes = {"a": Inn(), "reader": Reader()}
    net = Network(nodes, [], [enters], environment=room, settles=[shrinks], sometimes=[arrives])
    assert verdicts(net)["arrives"][0] == reached


def test_network_is_not_quiescent_while_a_settling_action_is_enabled() -> None:
    net = Network(
        {"reader": Reader()}, [], environment=3, settles=[shrinks], when_quiescent=[arrives]
    )
    result = check(net)
    assert result.stats.states == 3
    assert result.stats.quiescent == 1


def stays_lit(before: Lamp, after: Lamp) -> bool:
    return after.on


@pytest.mark.parametrize(
    ("keywords", "message"),
    [
        ({"nodes": []}, "has no nodes"),
        ({"nodes": [{"a": Reader()}, {"b": Reader()}]}, "must have the same node names"),
        ({"nodes": dict.fromkeys("abcdefghijklm", Reader()), "partitions": 1}, "supports at most"),
        ({"links": [1]}, "must contain pairs"),
        ({"links": [("a", "a", "a")]}, "must contain pairs"),
        ({"links": [("a", 1)]}, "there is no node 1"),
        ({"links": {"a": [1]}}, "must be a list of node names"),
        ({"harmless": [SEEN]}, "harmless must contain names"),
        ({"sealed": [pytest]}, "sealed must name whole packages"),
        ({"sealed": ["os.path"]}, "sealed must name whole packages"),
        ({"background": [1]}, "must contain names of timers"),
        ({"describe": "short"}, "describe must be a function"),
        ({"at_most": -1}, "non-negative integer"),
        ({"leads_to": [(done,)]}, "must contain pairs"),
        ({"every_step": [stays_lit]}, "no node is a Lamp"),
        ({"every_step": [lambda a, b: True]}, "one node before and after a step"),
        ({"moves": [lambda a: None]}, "must return a Change or a string"),
        ({"moves": [lambda a: Change(cuts=[("a",)])]}, "expected tuples of 2 items"),
        ({"moves": [lambda a: Change(cuts=["a"])]}, "expected tuples of 2 items"),
        ({"nodes": {"a": node(start=lambda self: (self, [Close("a")]))}}, "its link to itself"),
        (
            {"nodes": {"a": node(restart=lambda self: (self, [("a", 1)]))}, "crashes": 1},
            "must not send",
        ),
    ],
)
def test_an_invalid_keyword_is_refused(keywords: dict[str, Any], message: str) -> None:
    with pytest.raises(ModelError, match=message):
        check(Network(**{"nodes": {"a": Reader()}, **keywords}))
