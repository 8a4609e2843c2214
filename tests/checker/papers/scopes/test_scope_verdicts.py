"""What a check of scopes claims, and what it does not."""

import json
from dataclasses import replace

import pytest

import roamcheck
from roamcheck import UsageError, variant
from roamcheck.checker.hunts import ladder
from roamcheck.checker.papers.families.system import load_hunt
from roamcheck.checker.papers.hunts import hunt_scopes
from roamcheck.checker.papers.normal.form import Reduction
from roamcheck.checker.papers.scopes.scopes import Sizes
from roamcheck.checker.papers.scopes.search import Attempt
from roamcheck.spec.algorithms import clients
from roamcheck.spec.messages import Ack, Filters, Timestamp
from roamcheck.spec.repaired import frames, mftr_alg1_turns, mftr_alg3_filters, mftr_alg4_links
from roamcheck.spec.repaired.mftr_alg2_events import on_pub_of_publisher
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Send
from support import commands

REPAIR = "mft-pubsub-r"
LOSSY = {"reading": {"acknowledged-links": "on"}, "assumptions": {"radio": "silent"}}


def after_link_down(change):
    def changed(i, z, rules):
        return change(mftr_alg1_turns.on_link_down(i, z, rules), z)

    return variant(REPAIR, replace={mftr_alg1_turns.on_link_down: changed})


def cleared_if(condition):
    return after_link_down(lambda i, z: replace(i, queues=()) if condition(i, z) else i)


def with_hops(hops):
    def change(i, z):
        return replace(
            i, timestamps=tuple((s, Timestamp(t, hops(t, h))) for s, (t, h) in i.timestamps)
        )

    return after_link_down(change)


def test_a_pass_names_its_scopes_bounds_and_unfired_moves():
    result = roamcheck.check(protocol=REPAIR, brokers=1, concurrent_moves=2, pending=2, strict=True)
    assert result.ok
    assert result["delivered"].cells()[0] == "holds (bounded)"
    text = " ".join(str(result).split())
    assert "explored: 1 broker, 1 subscriber, 1 filter, 1 event; 2 concurrent moves" in text
    assert "1 event; moves while fewer than 2 pending" in text
    assert "moves that never fired: link-down, migrate, merge" in text
    assert [scope["closed"] for scope in result.to_json()["scopes"]] == [True, True]


@pytest.mark.parametrize(
    ("keywords", "warning"),
    [
        ({"kinds": ["client-move", "merge"]}, "the move merge never fires"),
        ({"radio": "silent", "client_links": "instant"}, "no message is ever lost"),
    ],
)
def test_a_requested_move_that_never_fires_is_a_doubt(keywords, warning):
    result = roamcheck.check(protocol=REPAIR, brokers=1, **keywords)
    assert (result.exit_code, result.accepting_all().ok) == (3, True)
    assert warning in result.warnings[0]


@pytest.mark.parametrize(
    ("label", "passes"), [("unused-move:merge", True), ("unused-move:lose", False)]
)
def test_only_the_accepted_move_need_not_fire(label, passes):
    kinds = ["client-move", "merge"]
    result = roamcheck.check(protocol=REPAIR, brokers=1, kinds=kinds, strict=True, accept=label)
    assert result.ok == passes
    assert (f"accepted: {label}" in result.heading()) == passes
    assert result.to_json()["accepted" if passes else "unused_accepts"] == [label]


@pytest.mark.parametrize(
    ("protocol", "problem"),
    [
        (cleared_if(lambda i, z: i.number("s1") == 1000), "compares 1000 with"),
        (cleared_if(lambda i, z: i.number("s1") % 64 == 63), "computes with"),
        (cleared_if(lambda i, z: str(i.number("s1")) == "999"), "formats"),
        (cleared_if(lambda i, z: hash(i.number("s1")) == 999), "calls hash()"),
        (cleared_if(lambda i, z: isinstance(t := i.number("s1"), int) and t > 99), "compares 99"),
        (cleared_if(lambda i, z: i.number("s1") * 2 < 0), "multiplies"),
        (with_hops(lambda t, h: t), "copies one to a field that is not declared"),
    ],
)
def test_a_use_of_numbers_that_ranks_hide_is_never_closed(protocol, problem):
    result = roamcheck.check(protocol=protocol, brokers=1, concurrent_moves=1, max_states=400)
    assert result.exit_code == 3
    assert problem in result.scopes[0].refuted[Reduction.RANKS]


def test_a_failure_that_needs_large_numbers_is_found_without_ranks():
    result = roamcheck.check(
        protocol=cleared_if(lambda i, z: i.number("s1") == 7), brokers=1, first=True
    )
    assert result["delivered"].failed
    assert Reduction.RANKS in result.scopes[0].refuted


def test_a_counter_of_its_own_is_named():
    result = roamcheck.check(protocol=with_hops(lambda t, h: h + 1), brokers=1, max_states=8_000)
    assert result.exit_code == 3
    assert "b1.timestamps.h keeps growing" in result.scopes[0].why_open


def test_a_counter_that_restarts_refutes_the_ranks():
    def detach(s):
        return replace(clients.detach(s), sent=0)

    protocol = variant(REPAIR, replace={clients.detach: detach})
    keywords = {"brokers": 1, "concurrent_moves": 1, "properties": "well-formed", "max_states": 900}
    (scope,) = roamcheck.check(protocol=protocol, **keywords).scopes
    assert "leaves its counter below" in scope.refuted[Reduction.RANKS]


def test_frame_numbers_may_only_be_subtracted_and_compared():
    def receive(line, frame):
        return (
            frames.receive(line, frame)._replace(message=None)
            if frame.number == 500
            else frames.receive(line, frame)
        )

    protocol = variant(REPAIR, replace={frames.receive: receive})
    bounds = {"brokers": 1, "concurrent_moves": 1, "max_states": 5_000}
    result = roamcheck.check(protocol=protocol, **bounds, **LOSSY)
    assert result.exit_code == 3
    assert "compares 500 with a frame number" in result.scopes[0].refuted[Reduction.FRAMES]


def test_a_fault_of_the_frames_is_found_by_a_loss():
    def receive(line, frame):
        line = replace(line, expected=max(line.expected, frame.number))
        return frames.receive(line, frame)

    protocol = variant(REPAIR, replace={frames.receive: receive})
    result = roamcheck.check(protocol=protocol, brokers=2, first=True, **LOSSY)
    assert result.findings[0].scenario.free.losses == 1
    assert any(isinstance(step.message, Ack) for step in result.findings[0].trace.steps)


@pytest.mark.parametrize("name", ["b1", pytest.param("b2", marks=pytest.mark.slow)])
def test_a_fault_at_one_broker_is_found_whatever_its_name(name):
    protocol = cleared_if(lambda i, z: i.me == name)
    result = roamcheck.check(protocol=protocol, brokers=2, kinds=["client-move", "link-down"])
    assert result["delivered"].failed


def test_a_dependence_on_the_former_parent_is_searched_with_leaders():
    def migrate(i, b_o, b_n, rules):
        return Reaction(i) if b_o == b_n else mftr_alg4_links.migrate(i, b_o, b_n, rules)

    protocol = variant(REPAIR, replace={mftr_alg4_links.migrate: migrate})
    result = roamcheck.check(protocol=protocol, brokers=2, concurrent_moves=1, first=True)
    assert result.exit_code == 1
    assert "former parent" in result.scopes[0].refuted[Reduction.LEADERS]


def test_the_order_of_a_crash_can_refute_the_symmetry():
    """Each handler treats all names alike, but the link that goes down first leaves a mark."""

    def change(i, z):
        return replace(i, came=((z, 1),)) if z[0] == "b" and not i.came else i

    kinds = ["crash-durable"]
    keywords = {"brokers": 3, "concurrent_moves": 1, "kinds": kinds, "properties": "one-next-hop"}
    (scope,) = roamcheck.check(protocol=after_link_down(change), **keywords).scopes
    assert "the order of its links matters" in scope.refuted[Reduction.NAMES]
    assert scope.is_closed


def counts_events(s, m, rules):
    return clients.ClientReaction(s) if len(s.received) > 2 else clients.on_filters(s, m, rules)


def drops_other_events(i, z, m, rules):
    return on_pub_of_publisher(i, z, m, rules) if m.event == "e1" else Reaction(i)


@pytest.mark.parametrize(
    "replaced", [{clients.on_filters: counts_events}, {on_pub_of_publisher: drops_other_events}]
)
def test_events_are_not_reused_if_their_past_or_their_names_matter(replaced):
    result = roamcheck.check(protocol=variant(REPAIR, replaced), brokers=1, concurrent_moves=1)
    assert result.exit_code == 3
    assert Reduction.EVENTS in result.scopes[0].refuted


def test_an_event_that_is_never_forgotten_is_a_doubt():
    reading = {"replay": "since-timestamp"}
    result = roamcheck.check(protocol="phoenix", reading=reading, brokers=1, concurrent_moves=1)
    assert any("remembers an event in `histories`" in warning for warning in result.warnings)
    assert not result.passes_strict


def test_an_exception_is_a_finding():
    result = roamcheck.check(protocol=cleared_if(lambda i, z: i.queues and 1 / 0), brokers=1)
    assert result.exit_code == 1
    assert "ZeroDivisionError" in str(result.failure)


ENDLESS = """
from roamcheck import variant
from roamcheck.spec.messages import Filters
from roamcheck.spec.repaired.mftr_alg3_filters import on_change_of_subscriber
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Send

def changed(i, s, m, rules):
    i, sends = on_change_of_subscriber(i, s, m, rules)
    return Reaction(i, (*sends, Send(s, Filters(()))) if not i.filters(s) else sends)

protocol = variant("mft-pubsub-r", replace={on_change_of_subscriber: changed})
"""


def test_a_cycle_with_rising_numbers_is_a_lasso_that_replays(tmp_path):
    (tmp_path / "mine.py").write_text(ENDLESS)
    options = ["--protocol", "mine.py"]
    done = commands.roamcheck("check", *options, "--brokers", 1, "--first", cwd=tmp_path)
    assert done.returncode == 1
    assert "repeat forever, with ever higher numbers" in done.stdout
    path = min((tmp_path / "roamcheck-traces").glob("*.jsonl"))
    assert json.loads(path.read_text().splitlines()[0])["format"] == "roamcheck-trace/6"
    assert commands.roamcheck("replay", path, *options, cwd=tmp_path).returncode == 0


def test_a_cycle_that_ends_at_a_large_number_is_no_lasso():
    def changed(i, s, m, rules):
        i, sends = mftr_alg3_filters.on_change_of_subscriber(i, s, m, rules)
        again = () if i.filters(s) or m.t > 400 else (Send(s, Filters(())),)
        return Reaction(i, (*sends, *again))

    protocol = variant(REPAIR, replace={mftr_alg3_filters.on_change_of_subscriber: changed})
    result = roamcheck.check(protocol=protocol, brokers=1, concurrent_moves=1, max_states=500)
    assert result.exit_code == 3
    assert not result["eventual-quiescence"].failed


def test_an_interrupted_check_claims_nothing(monkeypatch):
    monkeypatch.setattr(Attempt, "examine_violations", lambda self: commands.press_ctrl_c())
    result = roamcheck.check(protocol=REPAIR, brokers=1)
    assert result.exit_code == 130
    assert not any(result[name].ok for name in result)
    assert not result.scopes[0].is_closed


@pytest.mark.parametrize(
    ("keywords", "problem"),
    [
        ({"brokers": "2-32"}, "takes 1-6"),
        ({"brokers": 2, "filters": 4}, "takes 1-3"),
        ({"brokers": 2, "moves": 3}, "moves does not apply"),
        ({"brokers": 2, "losses": 1, "radio": "reliable"}, "contradicts"),
        ({"brokers": 2, "pending": 0}, "at least 1"),
        ({"brokers": 2, "fingerprint_bits": 128}, "fingerprint_bits does not apply"),
        ({"brokers": 2, "engine": "reference"}, "does not apply"),
        ({"concurrent_moves": 2}, "missing model"),
    ],
)
def test_bad_input_is_refused(keywords, problem):
    with pytest.raises(UsageError, match=problem):
        roamcheck.check(**keywords)


def test_the_fixture_checks_scopes(roamcheck):
    roamcheck(protocol=REPAIR, brokers=1, concurrent_moves=2, strict=True).holds()
    lossy = cleared_if(lambda i, z: True)
    roamcheck(protocol=lossy, brokers=1, pending=1).violated("delivered").holds("well-formed")


def test_the_ladder_stays_within_the_sizes_of_its_hunt():
    def sizes(**keywords):
        return {scope.sizes for scope in hunt_scopes.scopes_within(load_hunt(**keywords).hunt)}

    assert {each.brokers for each in sizes(brokers="3-32")} == {3, 4}
    assert sizes(brokers="2-32", subscribers=2) == {Sizes(2, 2)}
    assert not sizes(brokers="8-32")
    assert not sizes(brokers="2-32", moves="10-30")


def test_a_hunt_that_time_limits_lists_the_scopes_that_it_closed(monkeypatch):
    monkeypatch.setattr(hunt_scopes, "LADDER", hunt_scopes.LADDER[:1])
    monkeypatch.setattr(ladder, "HEAD_START", 0)
    keywords = {"protocol": REPAIR, "brokers": "1-2", "kinds": ["subscribe", "unsubscribe"]}
    result = roamcheck.hunt(**keywords, seconds=3)
    assert result.exit_code == 0
    assert [(scope.is_closed, sorted(scope.fired)) for scope in result.scopes] == [
        (True, ["publish", "subscribe", "unsubscribe"])
    ]
    assert not hasattr(roamcheck.hunt(**keywords, seconds=3, examples=2), "scopes")


def test_the_output_says_scopes_and_the_json_keeps_its_released_word():
    result = roamcheck.check(protocol="mft-pubsub-r", brokers=1, concurrent_moves=1)
    assert result.summary().startswith("scopes: PASSED")
    assert "closure" not in str(result)
    record = result.to_json()
    assert (record["engine"], len(record["closure"]["scopes"])) == ("closure", 1)
