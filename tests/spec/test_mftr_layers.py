"""The optional layers of the repaired protocol: acknowledged links for a radio that
loses messages unseen, custody for brokers that forget.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from roamcheck import Result, check, load, replay
from roamcheck.checker.pubsub.scenario_files import load_scenario
from roamcheck.checker.verdict import Holds, Violated
from roamcheck.spec.errors import UsageError
from roamcheck.spec.messages import LOST, Ack, Done, Frame, Pub, PubFor
from roamcheck.spec.readings import REPAIRED
from roamcheck.spec.repaired import custody, frames
from roamcheck.spec.repaired.frames import FRESH, Line, Receipt, apply_ack, receive, send
from roamcheck.spec.repaired.state import ArrowBroker, Kept
from roamcheck.spec.state import Send
from support.ideal_world import ideal_config
from support.messages import turned

ONE, TWO, THREE = turned("s1"), turned("s2"), turned("s3")  # type: ignore[arg-type]


def asked(
    scenario: str,
    layer: str | None,
    engine: str = "tabled",
    losses: int | None = None,
    repeats: int | None = None,
    **assumptions: str,
) -> Result:
    reading = {layer: "on"} if layer is not None else {}
    system = load(
        scenario,
        world="ideal",
        protocol=REPAIRED,
        reading=reading,
        assumptions=assumptions,
        losses=losses,
        repeats=repeats,
    )
    return check(system, engine=engine, reduce=False)


def violated(given: Result) -> set[str]:
    assert given.model is not None
    assert given.stats.complete
    return {name for name, verdict in given.verdicts.items() if isinstance(verdict, Violated)} - {
        "publisher-order"
    }


# ---- one end of a link ---------------------------------------------------------------------------


def test_frames_are_numbered_and_kept_until_an_acknowledgement_goes_beyond_them() -> None:
    line, first = send(FRESH, ONE)
    line, second = send(line, TWO)
    assert (first, second) == (Frame(1, ONE), Frame(2, TWO))
    assert line.frames() == (first, second)
    line = apply_ack(replace(line, due=True), Ack(2))
    assert (line.frames(), line.due) == ((second,), True)
    assert apply_ack(line, Ack(1)) == line  # an old one says nothing new
    line = apply_ack(line, Ack(3))
    assert (line.frames(), line.due) == ((), False)
    assert send(line, THREE)[1] == Frame(3, THREE)


def test_a_frame_out_of_turn_is_thrown_away_and_what_has_been_taken_is_acknowledged() -> None:
    taken = receive(FRESH, Frame(2, TWO))
    assert taken == (FRESH, Ack(1), None)
    taken = receive(FRESH, Frame(1, ONE))
    assert taken == (replace(FRESH, expected=2), Ack(2), ONE)
    assert receive(taken.line, Frame(1, ONE)) == (taken.line, Ack(2), None)  # again


# ---- custody -------------------------------------------------------------------------------------


def test_what_is_in_custody_moves_on_comes_back_and_is_settled_towards_where_it_came_from() -> None:
    i = custody.hold(ArrowBroker("b1", ("b2", "b3"), (), ()), "e1", "s1", "b2", LOST).enqueued(
        "e1", "s1"
    )  # type: ignore[arg-type]
    assert custody.pending_messages(i, "b3") == ()  # type: ignore[arg-type]
    i = custody.redirect(i, "e1", "s1", LOST, "b3")  # type: ignore[arg-type]
    assert i.custody == (Kept("e1", "s1", "b2", "b3"),)  # type: ignore[arg-type]
    assert custody.pending_messages(i, "b3") == (PubFor("e1", ("s1",)),)  # type: ignore[arg-type]
    settled = custody.release(i, "e1", "s1")  # type: ignore[arg-type]
    assert settled.sends == (Send("b2", Done("e1", "s1")),)  # type: ignore[arg-type]
    assert (settled.broker.queues, settled.broker.custody) == ((), ())  # type: ignore[attr-defined]
    assert custody.release(i.unlinked("b2"), "e1", "s1").sends == ()  # type: ignore[arg-type]


# ---- what they are for ---------------------------------------------------------------------------


@pytest.mark.parametrize("scenario", ["hunt-lost-control", "loss-silent-event"])
def test_a_silent_loss_does_no_harm_with_acknowledged_links_and_does_without(scenario: str) -> None:
    assert violated(asked(scenario, None))
    assert violated(asked(scenario, "custody"))
    assert not violated(asked(scenario, "acknowledged-links"))


@pytest.mark.slow
def test_nor_does_the_silent_loss_of_any_message_of_a_client_or_its_broker() -> None:
    assert violated(asked("loss-silent-control", None)) == {"routing-converged", "no-routing-loop"}
    assert not violated(asked("loss-silent-control", "acknowledged-links"))


@pytest.mark.parametrize(
    "scenario", ["client-migration", "merge-below-a-crash", "migrate-to-strangers"]
)
def test_any_frame_or_acknowledgement_may_be_lost(scenario: str) -> None:
    assert not violated(
        asked(scenario, "acknowledged-links", losses=1, radio="silent", bounce="later")
    )


@pytest.mark.parametrize(
    "scenario",
    ["broker-migration", "client-there-and-back", "loss-silent-event", "publish-while-cut"],
)
@pytest.mark.parametrize("repeats", [1, 2])
@pytest.mark.integration
def test_a_timer_may_run_out_too_early(scenario: str, repeats: int) -> None:
    once, given = (
        asked(scenario, "acknowledged-links"),
        asked(scenario, "acknowledged-links", repeats=repeats),
    )
    assert not violated(given)
    assert given.stats.states > once.stats.states


@pytest.mark.integration
def test_what_is_repeated_is_told_by_its_number_alone(monkeypatch: pytest.MonkeyPatch) -> None:
    def credulous(line: Line, frame: Frame) -> Receipt:
        return Receipt(
            replace(line, expected=frame.number + 1), Ack(frame.number + 1), frame.message
        )

    monkeypatch.setattr(frames, "receive", credulous)
    assert not violated(asked("client-there-and-back", "acknowledged-links"))
    assert violated(asked("client-there-and-back", "acknowledged-links", repeats=1)) == {"arrow"}


def test_repeats_need_acknowledged_links() -> None:
    with pytest.raises(
        UsageError,
        match=("--repeats needs acknowledged links: add --reading acknowledged-links=on"),
    ):
        ideal_config(load_scenario("free-star"), protocol=REPAIRED, repeats=1)


@pytest.mark.parametrize(
    "assumptions", [{}, {"bounce": "later"}, {"client-links": "instant"}, {"in-flight": "lost"}]
)
def test_an_event_survives_a_volatile_crash_with_custody_alone(assumptions: dict[str, str]) -> None:
    # what a broker learns after its crash, this one still remembers
    if assumptions.get("bounce") != "later":
        assert violated(asked("crash-volatile", "acknowledged-links", **assumptions)) == {
            "delivered",
            "eventual-delivery",
        }
    assert not violated(asked("crash-volatile", "custody", **assumptions))


@pytest.mark.parametrize(
    ("scenario", "layer"),
    [
        ("broker-migration-publish-late-return", "custody"),
        ("loss-silent-event", "acknowledged-links"),
    ],
)
def test_all_engines_agree_on_layers(scenario: str, layer: str) -> None:
    repeats = 1 if layer == "acknowledged-links" else None
    tabled, reference = (
        asked(scenario, layer, engine, repeats=repeats).stats for engine in ("tabled", "reference")
    )
    counts = [
        (stats.states, stats.transitions, stats.depth, stats.quiescent)
        for stats in (tabled, reference)
    ]
    assert counts[0] == counts[1]
    assert counts[0][0] > asked(scenario, None).stats.states


@pytest.mark.parametrize("layer", ["acknowledged-links", "custody"])
def test_traces_with_a_layer_are_replayed(layer: str, tmp_path: Path) -> None:
    scenario = "crash-volatile" if layer == "acknowledged-links" else "loss-silent-event"
    given = asked(scenario, layer)
    given.traces["delivered"].save(tmp_path / "trace.jsonl")
    trace = replay(tmp_path / "trace.jsonl")
    assert trace.system.settings()["readings"][layer] == "on"
    messages = [step.message for step in trace.steps if step.message is not None]
    assert messages
    if layer == "acknowledged-links":
        assert any(isinstance(m, Frame) and isinstance(m.message, Pub | PubFor) for m in messages)


@pytest.mark.parametrize("layer", ["acknowledged-links", "custody"])
def test_a_layer_asked_of_a_protocol_that_has_none_is_refused_in_one_line(layer: str) -> None:
    with pytest.raises(
        UsageError,
        match=f"reading {layer} is one of mft-pubsub-r alone, not of modular; leave it off",
    ):
        ideal_config(load_scenario("free-star"), protocol="modular", reading={layer: "on"})
    assert all(
        isinstance(v, Holds)
        for v in asked("broker-migration", layer).verdicts.values()
        if not hasattr(v, "why")
    )
