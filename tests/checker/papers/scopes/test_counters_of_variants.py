"""One declaration closes a variant whose state grows, and hides none of its bugs."""

import pytest

import roamcheck
from roamcheck.checker.papers.normal.form import Reduction
from support.tables import sample

# The broker drops an event if `drops` is true.
VARIANT = """
from dataclasses import dataclass, replace
from roamcheck import EventRecord, SequenceNumber, counter, variant
from roamcheck.spec.algorithms.clients import ClientReaction
from roamcheck.spec.messages import EventId, Mig, Pub, SubscriberId
from roamcheck.spec.repaired import mftr_alg2_events as events, mftr_alg3_filters as filters
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Send, Subscriber

@dataclass(frozen=True)
class Mine(ArrowBroker):
    {fields}

def on_pub(i, p, m, rules):
    after, sends = events.on_pub_of_publisher(replace(i, {on_pub}), p, m, rules)
    return Reaction(after, () if {drops} else sends)

def on_mig(i, s, m, rules):
    return filters.on_mig(replace(i, {on_mig}), s, m, rules)

protocol = variant(
    "mft-pubsub-r", replace={{events.on_pub_of_publisher: on_pub}}, handlers={{Mig: on_mig}},
    broker=Mine,
)
"""
COUNTS = {"fields": "n: int = counter(0)", "on_pub": "n=i.n + 1"}
LAGS = {**COUNTS, "fields": "n: int = counter(0); old: int = 0", "on_mig": "old=i.n"}
SEEN = {"fields": "seen: EventRecord[EventId] = frozenset()", "on_pub": "seen=i.seen | {m.event}"}
LAST = {
    "fields": "last: frozenset[tuple[SubscriberId, SequenceNumber]] = frozenset()",
    "on_mig": "last=frozenset({(s, m.t)})",
}


@pytest.fixture
def close(tmp_path):
    def check(fields, on_pub="", on_mig="", drops="False", more="", max_states=600):
        path = tmp_path / "mine.py"
        source = VARIANT.format(fields=fields, on_pub=on_pub, on_mig=on_mig, drops=drops)
        path.write_text(source + more)
        sizes = {"brokers": 1, "concurrent_moves": 1, "kinds": ["client-move"]}
        return roamcheck.check(protocol=str(path), max_states=max_states, first=True, **sizes)

    return check


@pytest.mark.parametrize(
    ("design", "drops"),
    sample(
        [
            (COUNTS, "False"),
            (LAGS, "i.old > i.n"),
            ({**COUNTS, "on_pub": "n=i.n + 2"}, "i.n % 2"),
            (
                {"fields": "n: tuple = ()", "on_pub": "n=(max(i.n, default=counter(0)) + 1,)"},
                "False",
            ),
            (SEEN, "m.event in i.seen or not {m.event} - i.seen"),
            (LAST, "('s1', -1) in i.last"),
        ],
        rows=3,
    ),
)
def test_a_declared_variant_closes(close, design, drops):
    assert close(**design, drops=drops).passes_strict


@pytest.mark.parametrize(
    ("design", "drops"),
    sample(
        [
            (COUNTS, "i.n == 6"),
            (COUNTS, "i.n in {4}"),
            (COUNTS, "i.n % 4 == 3"),
            (COUNTS, "i.n * i.n == 16"),
            (COUNTS, "type(i.n) is int and i.n > 3"),
            (LAGS, "i.old and i.n - i.old > 2"),
            (LAST, "('s1', 5) in i.last"),
        ],
        rows=2,
    ),
)
def test_a_bug_that_needs_large_numbers_has_a_trace(close, design, drops):
    assert close(**design, drops=drops, max_states=2_000)["delivered"].failed


def test_a_bug_beyond_any_resolution_names_its_line(close):
    result = close(**COUNTS, drops="i.n == 65_535", max_states=200)
    assert result.exit_code == 3
    assert "mine.py:17 compares a counter" in result.scopes[0].refuted[Reduction.COUNTERS]


@pytest.mark.parametrize("drops", ["len(i.seen) > 99", "'e700' in i.seen", "i.seen & {'e700'}"])
def test_a_set_of_events_may_only_be_asked_for_one_in_play(close, drops):
    assert not close(**SEEN, drops=drops).passes_strict


def test_the_advice_names_the_declaration(close):
    result = close(**COUNTS | {"fields": "n: int = 0"}, max_states=200)
    assert f"`{COUNTS['fields']}` in Mine" in result.scopes[0].why_open
    result = close(**SEEN | {"fields": "seen: frozenset[EventId] = frozenset()"})
    assert "`seen: EventRecord[EventId]`" in result.warnings[0]


def test_an_endless_exchange_of_rising_counters_is_a_failure(close):
    more = """
@dataclass(frozen=True)
class Ping:
    n: int

def ping(i, s, m, rules):
    return Reaction(replace(i, n=i.n + 1), (Send(s, Ping(i.n)),) if i.is_up(s) else ())

def greet(i, s, m, rules):
    i, sends = filters.on_mig(i, s, m, rules)
    return Reaction(i, (*sends, Send(s, Ping(i.n))))

protocol = variant(
    protocol, handlers={Mig: greet, Ping: ping},
    subscriber_handlers={Ping: lambda s, m, rules: ClientReaction(s, (m,))},
)
"""
    assert close(COUNTS["fields"], more=more)["eventual-quiescence"].failed
