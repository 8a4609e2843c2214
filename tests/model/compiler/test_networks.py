"""What a network of nodes means: published counts, and models that a plausible other meaning of the
same words gets wrong.
"""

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
    LinkDown,
    Network,
    Open,
    Restart,
    Tell,
    Walk,
    check,
)
from roamcheck.checker.verdict import Holds, Reachable, Unknown, Unreachable, Violated
from roamcheck.spec.errors import ModelError
from support.networks import (
    Heart,
    Inn,
    Lamp,
    Listener,
    Player,
    Reader,
    Sender,
    Worker,
    drops,
    forgets,
    late,
)


def verdicts(net: Network, **options: Any) -> dict[str, tuple[str, int | None]]:
    """Each verdict, and how long the run is that shows it."""
    found = check(net, **options)
    assert found.failure is None, found.failure
    said = {}
    for name, verdict in found.verdicts.items():
        run = verdict.counterexample if isinstance(verdict, Violated) else None
        run = verdict.run if isinstance(verdict, Reachable) else run
        said[name] = (type(verdict).__name__, None if run is None else run.length)
    return said


# ---- published counts ----------------------------------------------------------------------------


def game(highest: int, **links: Any) -> Network:
    """Ping-pong up to a number."""

    def within(net: Any) -> bool:
        return all(player.count <= highest for player in net.nodes.values())

    nodes = {"ping": Player("pong", True), "pong": Player("ping")}
    return Network(nodes, order="any", within=within, **links)


@pytest.mark.parametrize(
    ("net", "states"),
    [
        (game(1, duplicates=ALL, losses=ALL), 14),
        (game(5, duplicates=ALL, losses=ALL), 4_094),
        (game(5), 11),
    ],
)
def test_ping_pong_has_the_states_that_stateright_counts(net: Network, states: int) -> None:
    assert check(net).stats.states == states


# ---- what could have been meant otherwise --------------------------------------------------------


def once(reader: Any) -> bool:
    return len(reader.got) == len(set(reader.got))


def arrives(reader: Any) -> bool:
    return "letter" in reader.got


def few(net: Any) -> bool:
    return len(net.under_way) <= 2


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
BEATS = Network({"heart": Heart(), "reader": Listener()}, at_last=[arrives], within=few)
LETTER = Network(INNS, [("a", "reader")], [Tell("a", "letter")], at_last=[arrives])
BACK = [*LETTER.moves, *THERE_AND_BACK]
SWITCHES = [[Tell(lamp, "on"), Tell(lamp, "off")] for lamp in ("a", "b")]


@pytest.mark.parametrize("engine", ["tabled", "reference"])
@pytest.mark.parametrize(
    ("net", "verdict"),
    [
        # None means that the greeting is taken, and does not block the link
        (Network(GREETING, always=[once]), ("Violated", 3)),
        # who walks away for good never gets the letter, who comes back does
        (replace(LETTER, moves=BACK, world="ideal"), ("Holds", None)),
        (replace(LETTER, may=THERE_AND_BACK, at_most=2, world="ideal"), ("Violated", 2)),
        # unless the letter comes back to the inn when the guest is there already
        (replace(LETTER, moves=BACK), ("Violated", 6)),
        # some protocols never rest, and links may lose without limit, but not all for ever
        (BEATS, ("Holds", None)),
        (replace(BEATS, losses=ALL), ("Holds", None)),
        # every run leaves the bound: nothing is known of how it ends
        (Network({"worker": Worker()}, at_last=[done], within=early), ("Unknown", None)),
        # nothing holds where there is nothing
        (Network({"worker": Worker()}, always=[done], within=nowhere), ("Unknown", None)),
        # a breach that mends again is a breach
        (
            Network({"a": Lamp(), "b": Lamp()}, [], SWITCHES, always=[never_both_on]),
            ("Violated", 2),
        ),
    ],
)
def test_what_its_words_mean(net: Network, verdict: tuple[str, Any], engine: str) -> None:
    assert [*verdicts(net, engine=engine).values()] == [verdict]


# ---- links that fall -----------------------------------------------------------------------------


def test_on_a_real_network_each_end_notices_a_fall_by_itself() -> None:
    """The inn writes to a guest who has left, and gets the letter back when it notices."""
    away = replace(LETTER, moves=[Tell("a", "letter"), LinkDown("reader", "a")], at_last=[])

    def kept(a: Inn) -> bool:
        return "letter" in a.kept

    def sent_into_the_void(net: Any) -> bool:
        return ("a", "reader", "letter") in net.under_way and not net.nodes["reader"].got

    asked = replace(away, sometimes=[kept, sent_into_the_void])
    real, ideal = check(asked), check(replace(asked, world="ideal"))
    assert real.stats.states > ideal.stats.states
    assert all(isinstance(verdict, Reachable) for verdict in real.verdicts.values())


def test_a_node_that_is_down_hears_nothing_until_it_restarts() -> None:
    nodes = {"sender": Sender(("letter",)), "reader": Reader()}
    down = Network(nodes, moves=[[Crash("reader"), Restart("reader")]], at_last=[arrives])
    assert verdicts(down) == {"arrives": ("Violated", 3)}


def test_what_never_comes_about_is_said() -> None:
    found = check(Network(GREETING, sometimes=[arrives]))
    assert isinstance(found.verdicts["arrives"], Unreachable)


def test_a_run_that_goes_on_for_ever_does_not_rest() -> None:
    found = check(replace(BEATS, at_last=[], rests=True))
    verdict = found.verdicts["rests"]
    assert isinstance(verdict, Violated)
    assert verdict.counterexample.loop is not None
    assert isinstance(check(Network(GREETING, rests=True)).verdicts["rests"], Holds)


def test_nothing_is_asked_at_rest_where_nothing_rests() -> None:
    found = check(replace(BEATS, at_last=[], at_rest=[arrives]))
    assert isinstance(found.verdicts["arrives"], Unknown)


# ---- several possible answers --------------------------------------------------------------------


@dataclass(frozen=True)
class Coin:
    side: str = ""

    def receive(self, _: Any, what: str) -> Iterator[Any]:
        yield Coin("heads")
        yield Coin("tails")


def lands(coin: Coin) -> bool:
    return coin.side == "tails"


def test_each_of_several_answers_is_tried() -> None:
    found = verdicts(Network({"coin": Coin()}, moves=[Tell("coin", "flip")], sometimes=[lands]))
    assert found == {"lands": ("Reachable", 1)}


# ---- mistakes ------------------------------------------------------------------------------------


def node(**methods: Callable[..., Any]) -> Any:
    """A node with these methods, and a field."""
    kind = type("Mine", (), {"__annotations__": {"n": Any}, "n": 0, **methods})
    return dataclass(frozen=True)(kind)()


def tells(answer: Callable[..., Any]) -> Network:
    """A node that answers so when it is told something."""
    return Network({"a": node(receive=answer), "b": Reader()}, moves=[Tell("a", "x")])


def test_questions_that_are_called_alike_are_all_asked() -> None:
    lamp = Network(
        {"a": Lamp()}, [], [Tell("a", "on")], always=[lambda a: True, lambda a: not a.on]
    )
    assert sorted(verdicts(lamp).values()) == [("Holds", None), ("Violated", 1)]


def test_on_a_link_in_order_what_arrives_twice_does_not_block_the_rest() -> None:
    nodes = {"sender": Sender(("news", "letter")), "reader": Listener()}
    twice = Network(nodes, duplicates=ALL)
    assert verdicts(replace(twice, at_last=[arrives])) == {"arrives": ("Holds", None)}


@dataclass(frozen=True)
class Patient:
    """Says two things again and again."""

    said: int = 0

    def timers(self) -> Any:
        return {"reader": 1}

    def timeout(self, _: str) -> Any:
        return Patient(1 - self.said), [("reader", ("news", "letter")[self.said])]


def test_each_message_that_is_sent_for_ever_arrives_some_time() -> None:
    net = Network({"sender": Patient(), "reader": Listener()}, losses=ALL, at_last=[arrives])
    assert verdicts(net) == {"arrives": ("Holds", None)}


def test_a_beginning_beyond_the_bound_is_none() -> None:
    found = check(Network({"worker": Worker(9)}, within=early, at_last=[done]))
    assert found.stats.states == 0
    assert isinstance(found.verdicts["done"], Unknown)


@dataclass
class Loose:
    def receive(self, _: str | None, word: str) -> Any:
        return None


@dataclass(frozen=True)
class Stubborn:
    def receive(self, _: str | None, word: str) -> Any:
        return self, [("c", word)]

    def returned(self, other: str, word: str) -> Any:
        return self, [(other, word)]


SEEN: list[int] = []
TICKS = iter(range(1000))


def lit(p: Lamp) -> bool:
    return True


@pytest.mark.parametrize(
    ("net", "message"),
    [
        (tells(lambda self, _, m: (self, ("b", m))), "a list of (to, message) is meant"),
        (tells(lambda self, _, m: (self, [("b", m)], 1)), "a node, or (node, sends), is meant"),
        (tells(lambda self, _, m: "x"), "'x', which is no Mine"),
        (tells(lambda self, _, m: (self, [("c", m)])), "a is never linked with anybody but b"),
        (Network({"a": Reader([1])}), "a: field got: [1] is a list, which can change"),
        (tells(forgets), "Mine.receive drops its answer: write `return replace(node, n=word)`"),
        (Network({"a": node(timers=lambda self: None)}), "answers None: {name: seconds} is meant"),
        (tells(lambda self, _, m: replace(self, n=[])), "field n: [] is a list, which can change"),
        (tells(lambda self, _, m: (self, [("b", {})])), "{} is a dict, which can change"),
        (tells(lambda self, _, m: SEEN.append(1) or replace(self, n=len(SEEN))), "state (SEEN)"),
        (tells(lambda self, _, m: replace(self, n=next(TICKS))), "asked again"),
        (Network({}), "the network has no nodes"),
        (Network({"a": 3}), "int is no node"),
        (Network({1: Reader()}), "a node is called 1: names are text"),
        (Network({"a": Reader}), "a is the class Reader itself: write Reader(…)"),
        (Network({"a": Reader("hey")}), "a: got='hey' is text, and no tuple: write ('hey',)"),
        (tells(drops), "Mine.receive drops its answer: write `return replace(node, n=word)`"),
        (tells(late), "write `def`, and not `async def`"),
        (Network({"a": node(recieve=lambda self, _, m: None)}), "did you mean receive?"),
        (Network({"a": Reader()}, [("a", "z")]), "there is no node 'z', only a"),
        (Network({"a": Reader()}, ["ab"]), "links are pairs of names"),
        (Network({"a": Reader()}, moves=[Tell("z", 1)]), "there is no node 'z', only a"),
        (Network({"a": Reader()}, moves=["a"]), "'a' is no move"),
        (Network({"a": Heart(), "reader": Heart()}), "has no method `receive`"),
        (Network({"a": Reader()}, always=[arrives]), "there is no node 'reader', only a and `net`"),
        (
            Network({"a": Reader()}, always=[lambda a: None]),
            "returned None; a property must return True, False or",
        ),
        (Network({"a": Reader()}, always=[True]), "True is no question"),
        (Network({"p": Reader()}, always=[lit]), "lit: p is a node, a Reader and no Lamp"),
        (Network({"a": Loose()}), "Loose can change: write @dataclass(frozen=True)"),
        (Network({"a": Reader()}, order="random"), "choose from fifo, any"),
        (Network({"a": Reader()}, losses=-1), "a number from 0 on, or ALL"),
        (Network({"a": Reader()}, losses="ALL"), "a number from 0 on, or ALL"),
        (Network({"a": Reader()}, moves=Tell("a", "x")), "a list is meant, moves=[…]"),
        (Network({"a": Reader()}, always=arrives), "always=arrives: a list is meant"),
        (Network({"a": Reader()}, leads_to=[arrives, done]), "leads_to holds pairs"),
        (Network([Reader(), Reader()]), "nodes are given by name"),
        (
            Network({"a": Stubborn(), "c": Reader()}, [], [Tell("a", "x"), Walk("a", None, "c")]),
            "a.returned sends on and on to somebody who is no neighbour",
        ),
        (Network({"a": node(start=lambda self: LATER)}), "only receive and timeout can be put off"),
        (Network({"": Reader()}), "a node has no name"),
        (tells(lambda self, who, m: (self, [(who, m)])), "answers the outside"),
    ],
)
def test_a_mistake_is_one_clear_line(net: Network, message: str) -> None:
    with pytest.raises(ModelError) as told:
        check(net)
    assert message in str(told.value)
    assert "\n" not in str(told.value)


def two_at_once(net: Any) -> bool:
    return len(net.under_way) < 2


@dataclass(frozen=True)
class Chatty:
    """Writes twice, and calls its timer after whom it writes to."""

    left: int = 2

    def timers(self) -> dict[str, int]:
        return {"reader": 1} if self.left else {}

    def timeout(self, name: str) -> Any:
        return replace(self, left=self.left - 1), [(name, "news")]


@pytest.mark.parametrize(
    ("net", "note"),
    [
        (Network({"p": Lamp(), "q": Lamp()}, always=[lit]), "lit was asked of p alone"),
        (Network({"p": Lamp()}, always=[lit]), None),
        (
            Network({"a": Chatty(), "reader": Reader()}, always=[two_at_once]),
            "timer of a for reader",
        ),
        (Network({"a": Chatty(), "reader": Reader()}, early=ALL, always=[two_at_once]), None),
    ],
)
def test_what_holds_but_may_mean_less_than_it_seems_is_said(net: Network, note: str | None) -> None:
    warnings = "\n".join(check(net).warnings)
    assert (note in warnings) if note else not warnings


# ---- less usual words ----------------------------------------------------------------------------


def got_all(reader: Any) -> bool:
    return bool(reader.got == ("news", "news"))


def test_what_passes_at_once_is_handled_in_the_step_that_sends_it() -> None:
    net = Network(GREETING, at_once=[("sender", "reader")], always=[got_all])
    assert check(net).stats.states == 1
    assert verdicts(net) == {"got_all": ("Holds", None)}


@dataclass(frozen=True)
class Roamer:
    """Goes to another inn when it is told to."""

    got: tuple[str, ...] = ()
    came_from: str | None = None

    def receive(self, _: str | None, word: str) -> Any:
        if word == "go":
            return self, [Close("a"), Open("b")]
        return replace(self, got=(*self.got, word))

    def opened(self, other: str, instead_of: str | None) -> Any:
        return replace(self, came_from=instead_of)


def went_over(net: Any) -> bool:
    return bool(net.nodes["reader"].came_from == "a" and ("b", "reader") in net.links)


def test_a_node_changes_its_own_links() -> None:
    nodes = {"a": Inn(("reader",)), "b": Inn(), "reader": Roamer()}
    net = Network(nodes, [("a", "reader")], [Tell("reader", "go")], at_last=[went_over])
    assert verdicts(net) == {"went_over": ("Holds", None)}


@dataclass(frozen=True)
class Careful:
    """Sends again what did not arrive."""

    def start(self) -> Any:
        return self, [("reader", "letter")]

    def returned(self, other: str, word: str) -> Any:
        return self, [(other, word)]


@pytest.mark.parametrize(("told", "verdict"), [(True, "Holds"), (False, "Violated")])
def test_a_sender_may_learn_of_a_loss(told: bool, verdict: str) -> None:
    nodes = {"sender": Careful(), "reader": Reader()}
    net = Network(nodes, losses=2, loss_told=told, at_last=[arrives])
    assert verdicts(net)["arrives"][0] == verdict


def enters(ground: int) -> Change | str:
    """Somebody opens a link as long as there is room."""
    if ground == 0:
        return "there is no room"
    return Change(opens=[("reader", "a")], tells=[("a", "letter")], ground=ground - 1)


def shrinks(ground: int) -> Change | str:
    return Change(ground=ground - 1) if ground > 1 else "it is as small as can be"


@pytest.mark.parametrize(
    ("room", "reached"), [(0, "Unreachable"), (1, "Reachable"), (2, "Reachable")]
)
def test_a_move_of_ones_own_is_a_function_of_the_ground(room: int, reached: str) -> None:
    nodes = {"a": Inn(), "reader": Reader()}
    net = Network(nodes, [], [enters], ground=room, settles=[shrinks], sometimes=[arrives])
    assert verdicts(net)["arrives"][0] == reached


def test_the_ground_settles_by_itself() -> None:
    net = Network({"reader": Reader()}, [], ground=3, settles=[shrinks], at_rest=[arrives])
    found = check(net)
    assert found.stats.states == 3
    assert found.stats.quiescent == 1
