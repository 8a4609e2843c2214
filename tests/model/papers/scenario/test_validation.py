"""Warnings about valid but suspicious scenarios, including very large budgets."""

import math

import pytest

from roamcheck.model.papers.scenario import (
    Free,
    Scenario,
    ScenarioError,
    ScenarioMove,
    parse_scenario,
    warnings,
)
from roamcheck.model.papers.scenario.validation import log10_interleavings

EXAMPLE = """\
format = "roamcheck-scenario/1"
name = "nothing-odd"
network.leaders = ["b1", "c1"]
network.links = [["b1", "b2"], ["b1", "b3"], ["c1", "c2"]]
filters.f6 = { topic = "t6" }
filters.hot = { topic = "t6", value = { ge = 30 } }
subscribers.s6 = { at = "b2", filters = ["f6", "hot"] }
publishers.p1.at = "b1"
events.e1 = { from = "p1", attributes = { topic = "t6", value = 31 } }
events.e2 = { from = "p1", attributes = { topic = "t6" } }
free = { publish = 1, losses = 1 }
assume.radio = "silent"
moves = [
    { id = "cut", do = "link-down", link = ["b3", "b1"] },
    { id = "roam", do = "migrate", broker = "b3", to = "b2", after = ["cut"] },
    { id = "tell", do = "publish", event = "e1" },
    { id = "leave", do = "detach", subscriber = "s6" },
]
"""
SIZE_WARNING = (
    "about {} interleavings of moves and free choices, not counting message orders: exploring them"
    " all may take too long"
)


@pytest.mark.parametrize(
    ("old", "new", "warning"),
    [
        ("topic", "topic", None),
        ('["f6", "hot"]', '["f6"]', "filter hot is used by no subscriber and no move"),
        ('["f6", "hot"]', "[]", "filters f6, hot: each is used by no subscriber and no move"),
        ("value = 31", "value = 29", "filter hot is matched by none of the events"),
        (
            "{ ge = 30 }",
            "{ ge = 30, lt = 30 }",
            "filter hot is unsatisfiable: its constraints contradict each other",
        ),
        ('attributes = { topic = "t6" }', "attributes = {}", "event e2 matches no filter"),
        (
            "publish = 1, ",
            "",
            "event e2 is never published: no move publishes it, and publish in [free] is 0",
        ),
        (
            '["b3", "b1"]',
            '["b3", "c1"]',
            "move cut: the link b3-c1 can never exist, so this move never happens",
        ),
        ('["b3", "b1"]', '["b3", "b2"]', None),  # comes up when b3 migrates
        (
            '["b3", "b1"] },',
            '["b3", "c1"] }, { id = "join", do = "merge", broker = "c1", to = "b3" },',
            None,
        ),
        ("losses = 1", "losses = 1, broker-moves = 1", None),
        (
            "losses = 1",
            "losses = 0",
            'radio = "silent" in [assume] but losses = 0 in [free]: nothing is lost',
        ),
        (
            '"silent"',
            '"reliable"',
            (
                'losses = 1 in [free] but radio = "reliable" in [assume]: nothing is lost; set'
                ' radio to "detected" or "silent"'
            ),
        ),
        (
            "losses = 1",
            "losses = 1, repeats = 2",
            (
                'repeats = 2 in [free] but acknowledged-links is not "on" in [readings]: nothing'
                " is retransmitted"
            ),
        ),
        ("losses = 1", "losses = 20", SIZE_WARNING.format("6,400,000")),
        ("publish = 1, losses = 1", "publish = 9, losses = 900", SIZE_WARNING.format("10^35")),
    ],
)
def test_suspicious_scenario_setting_gets_a_warning(
    old: str, new: str, warning: str | None
) -> None:
    assert old in EXAMPLE
    scenario = parse_scenario(EXAMPLE.replace(old, new, 1), where="x.toml")
    assert warnings(scenario) == ((warning,) if warning else ())


def test_scenario_gets_no_warning_for_a_link_that_unscripted_actions_can_create() -> None:
    text = EXAMPLE.replace('["b3", "b1"]', '["b3", "c1"]').replace(
        "losses = 1", "losses = 1, merges = 1"
    )
    assert warnings(parse_scenario(text, where="x.toml")) == ()


def test_interleaving_count_of_scenario_actions_respects_their_ordering() -> None:
    def orders(*after: tuple[int, ...], **free: int) -> float:
        moves = tuple(
            ScenarioMove(
                str(number), "crash", broker="b", state="durable", after=tuple(map(str, waits))
            )
            for number, waits in enumerate(after)
        )
        return 10 ** log10_interleavings(
            Scenario(
                name="x", brokers=("a", "b", "c"), leaders=("a",), moves=moves, free=Free(**free)
            )
        )

    assert math.isclose(orders((), (0,), (1,), (2,)), 1)
    assert math.isclose(orders((), (), ()), 6)
    assert math.isclose(orders((), (0,), (0,), (2,)), 3)
    assert math.isclose(orders((), (0,), (), (2,)), 6)
    assert math.isclose(orders((), (0,), crashes=1), 3 * 3)
    assert math.isclose(orders(broker_moves=2), 6 * 6)


@pytest.mark.parametrize(
    ("guess", "advice"),
    [
        ("partition", 'do = "link-down"'),
        ("Heal", 'do = "merge"'),
        ("client-move", '"detach"'),
        ("hand_over", '"attach"'),
        ("crash-durable", 'state = "durable"'),
        ("loss", "losses = 1"),
    ],
)
def test_a_guessed_move_is_answered_with_its_real_name(guess, advice):
    with pytest.raises(ScenarioError) as error:
        parse_scenario(EXAMPLE.replace("link-down", guess), where="x")
    assert advice in error.value.hint
