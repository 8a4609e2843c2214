"""No use of events or numbers escapes the tests of premises, and harmless ones still close."""

import pytest

import roamcheck
from roamcheck.checker.papers.normal.form import Reduction

HEADER = """
import functools, logging
from dataclasses import astuple, dataclass, replace
from roamcheck import variant
from roamcheck.spec.algorithms.clients import ClientReaction
from roamcheck.spec.declared import EventRecord
from roamcheck.spec.messages import EventId, Mig, Pub
from roamcheck.spec.repaired import custody, frames, mftr_alg1_turns as turns
from roamcheck.spec.repaired import mftr_alg2_events as events, mftr_alg3_filters as filters
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Broker, Subscriber

BASE = "mft-pubsub-r"
LIMIT = 500
TABLE = {800: True, "e700": True}
log = logging.getLogger("mine")

@functools.cache
def is_reserved(x):
    return x in {800}

class Settings:
    reserved = frozenset({900})
"""
ON_EVENT = """
def on_event(s, m, rules):
    e = m.event
    after = s.accepted(e)
    {}
    return ClientReaction(after)

protocol = variant(BASE, subscriber_handlers={{Pub: on_event}})
"""
ON_MIG = """
def on_mig(i, s, m, rules):
    t = m.t
    return Reaction(i) if {} else filters.on_mig(i, s, m, rules)

protocol = variant(BASE, handlers={{Mig: on_mig}})
"""
ON_PUB = """
def on_pub(i, p, m, rules):
    i, sends = events.on_pub_of_publisher(i, p, m, rules)
    queue = i.queue("s1")
    return Reaction({}, sends)

protocol = variant(BASE, replace={{events.on_pub_of_publisher: on_pub}})
"""


@pytest.fixture
def close(tmp_path):
    def check(source, **options):
        path = tmp_path / "mine.py"
        path.write_text(HEADER + source)
        sizes = {"brokers": 1, "concurrent_moves": 1, "kinds": ["client-move"], "max_states": 400}
        return roamcheck.check(protocol=str(path), **sizes | options)

    return check


def why_refuted(result, reduction):
    assert not result.ok
    if result.accepting_all().ok:
        return next(text for text in result.warnings if reduction.value in text)
    return result.scopes[0].refuted[reduction]


@pytest.mark.parametrize(("limit", "exit_code"), [(2, 3), (100, 0)])
def test_only_a_use_without_a_witness_can_be_accepted(close, limit, exit_code):
    source = ON_EVENT.format(f"if len(s.received) == {limit}: after = s")
    assert close(source).exit_code == 3
    assert close(source, accept="unsafe-reduction").exit_code == exit_code


@pytest.mark.parametrize(
    "statement",
    [
        "x = len(after.received) == 100",
        "x = e in s.received[-8:]",
        "x = not s.received",
        "x = s.received == ()",
        "x = sum(1 for _ in s.received)",
        "x = len(set(s.received))",
        "x = sorted(s.received); y = e in x[:9]",
        "x = ','.join(s.received)",
        "x = any(old != e for old in s.received)",
        "x = len(replace(s, received=(*s.received, e)).received)",
        "x = astuple(s)",
        "x = hash(s.received)",
        "for old in s.received: x = old",
        "after = replace(after, asked=s.received + s.asked)",
        "match s.received:\n        case [_, _, _]: after = s",
    ],
)
def test_a_use_of_finished_events_is_seen(close, statement):
    assert "`received`" in why_refuted(close(ON_EVENT.format(statement)), Reduction.EVENTS)


@pytest.mark.parametrize(
    "expression",
    [
        "e == 'e700'",
        "e in {'e700'}",
        "TABLE.get(e)",
        "e in set('e70 e80'.split())",
        "e in {f'e{LIMIT}'}",
        "'e700' in s.received",
        "'e700' in set(s.received)",
        "int(e[1:])",
        "e.endswith('00')",
        "e > 'e99'",
        "hash(e)",
        "f'{e}'",
        "str(m)",
        "''.join([e])",
    ],
)
def test_a_use_of_a_name_is_seen(close, expression):
    assert "the name" in why_refuted(close(ON_EVENT.format(f"x = {expression}")), Reduction.EVENTS)


@pytest.mark.parametrize(
    "statement",
    [
        "if e in s.received or s.received.count(e) or after == s: after = s",
        "seen = set(s.received)\n    if e in seen: after = s",
        "if any(old == e for old in s.received): after = s",
        "after = replace(s, received=(*s.received, e))",
        "after = replace(s, received=s.received + (e,))",
        "x = {e: 1}[e], rules.matching[e], isinstance(e, str), e == '', len(s.owed)",
        "log.debug(f'{e} of {m} is number {len(s.received)} after {s.received}')",
        "print('got', e, m)",
        "table = rules.matching; x = table[e], is_reserved(e)",
        "for old in s.received:\n        if old == e: after = s",
        "x = list(s.received); x.append(e); after = replace(s, received=tuple(x))",
    ],
)
def test_a_harmless_use_of_events_closes(close, statement):
    assert close(ON_EVENT.format(statement)).ok


def test_a_record_that_a_variant_declares_closes(close):
    source = """
@dataclass(frozen=True)
class Careful(Subscriber):
    seen: EventRecord[EventId] = ()

    def accepted(self, e):
        if e in self.seen:
            return self
        return replace(super().accepted(e), seen=tuple(sorted({*self.seen, e})))

protocol = variant(BASE, subscriber=Careful)
"""
    assert close(source, events=2).ok


def test_names_may_sort_events_but_not_select_one(close):
    options = {"events": 2, "properties": ["no-duplicate"]}
    assert close(ON_PUB.format("i.with_queue('s1', sorted({*queue}))"), **options).ok
    assert close(ON_PUB.format("i.with_queue('s1', [*{*queue}])"), **options, accept="set-order").ok
    result = close(ON_PUB.format("i.with_queue('s1', sorted(queue)[:1])"), **options)
    assert "the order of the names" in why_refuted(result, Reduction.EVENTS)


@pytest.mark.parametrize(
    "condition",
    [
        "t in {800, 1600}",
        "TABLE.get(t)",
        "t in set(map(int, '800 900'.split()))",
        "t in Settings.reserved",
        "(s, t) in {('s1', 800)}",
        "(t, t) in {(800, 801)}",
        "t in range(800, 900)",
        "t in set(range(LIMIT + 1, 900, 7))",
        "t in {2 * LIMIT}",
        "t in {2**k for k in (10, 11)}",
        "{t} & {800}",
        "is_reserved(t)",
        "800 in {t: s}",
    ],
)
def test_a_look_up_of_a_sequence_number_is_seen(close, condition):
    assert "compares" in why_refuted(
        close(ON_MIG.format(condition), max_states=100), Reduction.RANKS
    )


@pytest.mark.parametrize(
    "condition", ["t in {0}", "len({t, i.number(s), 0, 1}) > LIMIT", "{(s, t): 8}[s, t] != 8"]
)
def test_a_table_of_sequence_numbers_closes(close, condition):
    assert close(ON_MIG.format(condition)).ok


def test_a_look_up_of_a_frame_number_is_seen(close):
    source = """
def receive(line, frame):
    assert frame.number not in TABLE
    return frames.receive(line, frame)

protocol = variant(BASE, replace={frames.receive: receive})
"""
    result = close(source, reading={"acknowledged-links": "on"}, max_states=2_000)
    assert "compares 800 with a frame number" in why_refuted(result, Reduction.FRAMES)


@pytest.mark.parametrize(
    ("condition", "reduction"),
    [
        ("subscriber.sent not in TABLE", Reduction.RANKS),
        ("not any(e in TABLE for e in broker.queue('s1'))", Reduction.EVENTS),
        ("all(len(e) < 9 for e in broker.queue('s1'))", Reduction.EVENTS),
    ],
)
def test_a_property_is_watched_too(close, condition, reduction):
    source = f"""
def mine(broker: Broker, subscriber: Subscriber):
    return {condition}

protocol = variant(BASE, always=[mine])
"""
    assert "the property mine" in why_refuted(close(source), reduction)


def test_only_custody_that_never_ends_gets_a_warning(close):
    options = {"brokers": 2, "reading": {"custody": "on"}, "max_states": None}
    leak = "protocol = variant(BASE, replace={custody.on_done: lambda i, z, m, rules: Reaction(i)})"
    assert "remembers an event in `custody`" in close(leak, **options).warnings[0]
    assert roamcheck.check(protocol="mft-pubsub-r", concurrent_moves=1, **options).ok


@pytest.mark.parametrize(
    ("owner", "warning"), [("nobody", "remembers an event in `queues`"), ("s1", "holds back")]
)
def test_an_event_that_stays_in_a_queue_gets_a_warning(close, owner, warning):
    result = close(ON_PUB.format(f"i.with_queue({owner!r}, [m.event])"), properties=["arrow"])
    assert warning in result.warnings[0]


@pytest.mark.parametrize(("brokers", "missed"), [(1, 2), ("1-2", 1)])
def test_lines_that_ran_in_no_scope_are_a_note(close, brokers, missed):
    source = """
@dataclass(frozen=True)
class Mine(ArrowBroker):
    def linked(self, z):
        return super().linked(z)

def on_mig(i, s, m, rules):
    if i.neighbours:
        i = replace(i)
    return filters.on_mig(i, s, m, rules)

protocol = variant(BASE, handlers={Mig: on_mig}, broker=Mine)
"""
    result = close(source, brokers=brokers, max_states=None)
    texts = ["Mine.linked never ran", "this line of on_mig never ran"][:missed]
    assert [entry["text"] for entry in result.to_json()["unreached"]] == texts
    assert texts[0] in str(result)
    assert result.ok
