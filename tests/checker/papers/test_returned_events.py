"""By default, a published protocol stores a returned event, as TR19 §5 says."""

import pytest

from roamcheck import check, hunt, replay, variant
from roamcheck.checker.papers.presenter.labels import changes_sentence
from roamcheck.spec.algorithms import alg1_mobile_clients as alg1
from roamcheck.spec.messages import Pub
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Send
from support.commands import roamcheck
from support.stored import SAMPLES

MOVE = "broker-migration-publish"
TABLE = {"return-to": "table"}


def is_stranded(scenario, **options):
    result = check(scenario, properties=["no-stranded-event"], **options)
    return result["no-stranded-event"].status == "violated"


@pytest.mark.parametrize(
    ("scenario", "protocol", "reading"),
    [
        (MOVE, "mft-pubsub", {}),
        (MOVE, "mft-pubsub", {"matching": "first-broker"}),
        (MOVE, "mft-pubsub-2023", {}),
        ("client-migration-publish", "phoenix", {}),
        ("broker-moves-under-shared-filter", "modular", {}),
    ],
)
def test_an_event_that_the_table_drops_stays_stored(scenario, protocol, reading):
    assert is_stranded(scenario, protocol=protocol, reading=reading)
    assert not is_stranded(scenario, protocol=protocol, reading=reading | TABLE)


def sends_plain_pubs(i, z, m, rules):
    i, sends = alg1.on_pub(i, z, m, rules)
    return Reaction(i, tuple(Send(to, Pub(m.event)) for to, _ in sends))


def test_a_variant_that_lists_no_recipients_does_not_lose_what_comes_back():
    def status(**options):
        plain = variant("mft-pubsub", replace={alg1.on_pub: sends_plain_pubs})
        options |= {"protocol": plain, "world": "ideal", "properties": ["delivered"]}
        return check("client-migration-publish", **options)["delivered"].status

    assert (status(), status(assumptions={"in-flight": "lost"})) == ("holds", "violated")


def test_a_trace_keeps_its_reading(tmp_path):
    path = tmp_path / "trace.jsonl"
    check(MOVE, reading=TABLE, properties=["delivered"])["delivered"].trace.save(path)
    assert replay(path).system.config.readings.return_to == "table"


@pytest.mark.parametrize("folder", ["0.5.0/hunt", "c5a61bd/sweep"])
def test_the_report_on_an_old_sweep_names_its_default(folder):
    text = " ".join(roamcheck("report", SAMPLES / folder).stdout.split())
    assert "except for return-to=table" in text


@pytest.mark.parametrize("reading", [{}, TABLE])
def test_a_hunt_blames_the_table_only_if_it_was_chosen(reading):
    options = {"brokers": 3, "examples": 20, "properties": ["delivered"]}
    findings = hunt(protocol="phoenix", reading=reading, **options).findings
    assert findings
    assert any("return-to" in dict(each.cause.readings) for each in findings) == bool(reading)


@pytest.mark.parametrize(
    ("settings", "start", "end"),
    [
        (["queue=per-subscriber"], "the paper's queueing", "per-subscriber`"),
        (["return-to=original"], "our choice of recipients", "original`"),
        (["on-return=reroute"], "the paper's queueing", "reroute` (our fix)"),
        (["return-to=original", "on-return=reroute"], "our choice", "` (our fix: on-return)"),
    ],
)
def test_a_cause_says_which_rules_and_remedies_are_ours(settings, start, end):
    sentence = changes_sentence(settings)
    assert sentence.startswith(start)
    assert sentence.endswith(end)
