"""Where the published protocols are right, and where Hypothesis finds that they are not."""

from pathlib import Path
from random import Random

import pytest
from hypothesis import find, given
from hypothesis import strategies as st

from roamcheck import start
from roamcheck.spec.messages import Bmig

from . import oracle
from .networks import PUBLISHED, examples, first_state, layouts, steps

AT_REST, HASTY = True, False  # whether the network comes to rest after each move


def scripts(kinds):
    """Draw eight moves, each a kind and a choice among its steps. A move shrinks to no move."""
    move = st.tuples(st.sampled_from([None, *kinds]), st.integers(0, 5))
    return st.lists(move, min_size=8, max_size=8)


def play(protocol, kinds, is_at_rest, layout, script, readings=()):
    """Return the run of the script, and the steps that it chose."""
    allowed = (*kinds, "merge") if "partition" in kinds else tuple(kinds)  # the oracle merges
    # A hasty client's MIG could be dropped with a queued link. That loss would hide the race.
    links = "queued" if is_at_rest else "instant"
    first = first_state(layout, allowed, readings=readings, links=links, protocol=protocol)
    run, story = oracle.Run(first), []
    for kind, choice in script:
        # Subscribers keep heat, so that most events are owed.
        offered = [step for step in steps(run.state, kind) if "heat" not in step] if kind else []
        if offered:
            story.append(offered[choice % len(offered)])
            run = run.step(story[-1])
            run = run.settle() if is_at_rest else run
    return run, story


def test_a_migration_takes_the_two_messages_of_figure_3():
    children = (("s3", 1, 1), ("s6", 1, 2), ("s7", 1, 2))  # with sequence numbers and hop counts
    others = (("s1", 1, 2), ("s2", 1, 3), ("s4", 1, 4), ("s5", 1, 4))
    first = start("figure-1a", protocol=PUBLISHED, world="ideal")
    moved = first.step("link-down(b3-b1, b3-loses)", "migrate(b3, b2, b3-joins)")
    assert moved.in_flight == (("b3", "b2", Bmig(children, others, h=0)),)
    forwarded = moved.step("deliver(b3, b2)")
    assert forwarded.in_flight == (("b2", "b1", Bmig(children, (), h=1)),)
    assert forwarded.step("deliver(b2, b1)").at_rest


@pytest.mark.parametrize(
    ("protocol", "kinds"),
    [
        ("phoenix", ["move_client", "publish"]),
        ("modular", ["migrate", "change_filter", "publish"]),
        (PUBLISHED, ["move_client", "publish"]),
        (PUBLISHED, ["move_client", "change_filter"]),
    ],
)
@examples(20)
@given(layout=layouts(), data=st.data())
def test_one_move_at_a_time_is_safe(protocol, kinds, layout, data):
    run, story = play(protocol, kinds, AT_REST, layout, data.draw(scripts(kinds)))
    assert not oracle.eventual_faults(run), story


# Hypothesis is told only the fault to look for, and the kinds of move that it may use.
FAILURES = {
    "a client moves and returns": ("wrong route", ["move_client", "deliver"], HASTY),
    "a client moves, then a broker": ("wrong route", ["move_client", "migrate"], AT_REST),
    "a broker moves under an event": ("stranded event", ["migrate", "publish", "deliver"], HASTY),
    "the radio drops an event": ("lost event", ["publish", "deliver", "lose"], HASTY),
    "a tree is cut and merged": ("stranded event", ["partition", "publish"], AT_REST),
    "two filters match": ("duplicate", ["change_filter", "move_client", "publish"], AT_REST),
}
# The papers' text also supports these readings. They are not fixes of ours.
FAIR = (
    ("hop-test", "listed"),
    ("queue", "per-subscriber"),
    ("children", "neither-old-nor-new"),
    ("reroot", "joiner-only"),
)
FAVOURABLE = Path(__file__).parents[2] / "examples" / "variants" / "favourable.py"
AS_PRINTED = "pseudocode as printed; try examples/variants/favourable.py"
# Each failure's status, and the faults of the same steps under all the named fair readings.
STATUS = {
    "a client moves and returns": (AS_PRINTED, {"wrong route"}),
    "a client moves, then a broker": (AS_PRINTED, {"wrong route"}),
    "a broker moves under an event": (
        "the paper stores a returned event; our fix is on-return=reroute",
        {"stranded event"},
    ),
    "the radio drops an event": ("silent loss is outside the papers' claims", {"lost event"}),
    "a tree is cut and merged": ("literal pseudocode only; try hop-test=listed", set()),
    "two filters match": ("literal pseudocode only; try queue=per-subscriber", set()),
}
OUR_PROPERTY = {
    "wrong route": "routing-converged",
    "lost event": "delivered",
    "stranded event": "delivered",
    "duplicate": "no-duplicate",
}


@pytest.mark.parametrize("name", FAILURES)
def test_hypothesis_finds_and_shrinks_a_failure(name):
    fault, kinds, pace = FAILURES[name]

    def fails(drawn):
        run, _ = play(PUBLISHED, kinds, pace, *drawn)
        return fault in oracle.eventual_faults(run)

    runs = st.tuples(layouts("2-3", subscribers=1), scripts(kinds))
    layout, script = find(runs, fails, settings=examples(3000), random=Random(0))
    run, story = play(PUBLISHED, kinds, pace, layout, script)
    status, fair_faults = STATUS[name]
    print(f"\n{name}: {fault}", status, layout, *story, sep="\n    ")  # shown by pytest -s
    for k, (kind, _) in enumerate(script):  # the run has shrunk until each move is needed
        assert kind is None or not fails((layout, [*script[:k], (None, 0), *script[k + 1 :]]))
    assert OUR_PROPERTY[fault] in oracle.healed(run).state.violated  # roamcheck agrees
    # A reading that the status names must explain the difference on its own.
    named = tuple(reading for reading in FAIR if f"{reading[0]}=" in status)
    for readings in (FAIR, named):
        fair_run, fair_story = play(PUBLISHED, kinds, pace, layout, script, readings)
        assert (fair_story, oracle.eventual_faults(fair_run)) == (story, fair_faults)
    if status == AS_PRINTED and FAVOURABLE.exists():  # a copy of this folder lacks the examples
        prose_run, prose_story = play(str(FAVOURABLE), kinds, pace, layout, script)
        assert (prose_story, oracle.eventual_faults(prose_run)) == (story, set())
