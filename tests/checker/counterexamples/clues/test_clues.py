"""Each kind of clue names the right step and line."""

import asyncio
import json
import re
from collections import deque
from contextlib import suppress
from dataclasses import dataclass, replace

import pytest

import roamcheck
from roamcheck import Inject, LinkDown, Network, Node, Program, pubsub
from roamcheck.app.pages.export import view_of
from roamcheck.app.pages.page import detail_markup
from roamcheck.checker.counterexamples.clues import finder
from roamcheck.checker.counterexamples.wording.closing import closing_text, format_references
from roamcheck.checker.papers.presenter.clues import ScenarioInvestigation
from roamcheck.checker.papers.presenter.trace import config_of
from roamcheck.spec.algorithms import alg5_migrate, returns
from roamcheck.spec.repaired import mftr_alg2_events


def clues_of(model, **options):
    [trace, *_] = (t for t in roamcheck.check(model, **options).traces.values() if not t.is_witness)
    return trace.clues


def of_kind(clues, kind):
    return [clue for clue in clues if clue.kind == kind]


def sources(clue):
    return [line.source for line in clue.lines]


class Gateway(Node):
    def receive(self, sender, order):
        self.send("lift", order)


class Forklift(Node):
    def __init__(self):
        self.orders = []
        self.pings = 0

    def receive(self, sender, order):
        if order == "ping":
            self.pings += 1
        else:
            self.orders.append(order)


def arrives(lift):
    return lift.orders == ["pick"]


def fleet(*moves, **options):
    nodes = {"gateway": Gateway(), "lift": Forklift()}
    return Network(nodes, [("gateway", "lift")], [[*moves]], eventually_always=[arrives], **options)


@pytest.mark.parametrize(
    ("network", "words"),
    [
        (fleet(LinkDown("gateway", "lift"), Inject("gateway", "pick")), "that link is down"),
        (fleet(Inject("gateway", "pick"), LinkDown("lift", "gateway")), "dropped with the link"),
        (fleet(Inject("gateway", "pick"), losses=1), "is lost"),
    ],
)
def test_a_lost_message_has_its_fate_and_the_line_that_sent_it(network, words):
    [fate] = of_kind(clues_of(network), "fate")
    assert "pick" in fate.text
    assert words in fate.text
    assert sources(fate) == ['self.send("lift", order)']


def test_a_lost_message_without_bearing_is_no_clue():
    network = fleet(LinkDown("gateway", "lift"), Inject("gateway", "ping"))
    [trace] = roamcheck.check(network).traces.values()
    assert "ping is sent but dropped" in str(trace)
    assert of_kind(trace.clues, "fate") == []


LOG = []


class Logging(Forklift):
    def receive(self, sender, order):
        LOG.append(order)


class Spinning(Forklift):
    def receive(self, sender, order):
        while True:
            with suppress(Exception):
                self.pings = 0


@pytest.mark.parametrize("kind", [Logging, Spinning])
def test_a_handler_that_only_the_rerun_calls_harms_nothing(kind):
    nodes = {"gateway": Gateway(), "lift": kind()}
    moves = [[LinkDown("gateway", "lift"), Inject("gateway", "pick")]]
    network = Network(nodes, [("gateway", "lift")], moves, eventually_always=[arrives])
    [fate] = of_kind(clues_of(network), "fate")
    assert "that link is down" in fate.text
    assert LOG == []


class Leases(Node):
    limit = 3

    def __init__(self):
        self.ages = {"a": 0, "b": 0, "c": 0}

    def receive(self, sender, host):
        if self.ages[host] < self.limit:
            self.ages[host] -= 7


def is_sane(server):
    return all(age >= 0 for age in server.ages.values())


def leases():
    return Network({"server": Leases()}, moves=[Inject("server", "b")], always=[is_sane])


def test_the_last_write_has_its_key_both_values_and_its_test():
    [write] = of_kind(clues_of(leases()), "write")
    assert (write.step, write.text) == (1, "server.ages['b'] changes from 0 to -7")
    assert sources(write) == ["if self.ages[host] < self.limit:", "self.ages[host] -= 7"]
    assert write.lines[0].remark == "is true, with self.ages[host] = 0, self.limit = 3"


@dataclass(frozen=True)
class Account:
    balance: int = 1

    def receive(self, sender, amount):
        if amount > 0:
            return replace(self, balance=self.balance - amount), []
        return self, []


def test_a_frozen_node_has_the_line_that_made_its_new_value():
    def is_covered(bank):
        return bank.balance >= 0

    network = Network({"bank": Account()}, moves=[Inject("bank", 2)], always=[is_covered])
    [write] = of_kind(clues_of(network), "write")
    assert write.text == "bank.balance changes from 1 to -1"
    assert sources(write)[-1].startswith("return replace(self, balance=")


class Watched(Node):
    """Counts how often its property is evaluated, which a second evaluation would change."""

    def __init__(self):
        self.reads = 0
        self.is_open = False

    @property
    def level(self):
        self.reads += 1
        return self.reads

    def receive(self, sender, message):
        if self.level == 1:
            self.is_open = True


def test_an_operand_is_observed_and_not_evaluated_again():
    def is_shut(door):
        return not door.is_open

    network = Network({"door": Watched()}, moves=[Inject("door", 0)], always=[is_shut])
    write, *_ = clues_of(network)
    assert write.lines[0].remark == "is true, with self.level = 1"


class Sessions(Node):
    def __init__(self):
        self.sessions = {"a": 1}

    def receive(self, sender, message):
        if message == "end":
            del self.sessions["a"]
        else:
            self.sessions["a"] += 1


def test_an_exception_has_the_write_that_prepared_it():
    moves = [[Inject("hub", "end"), Inject("hub", "use")]]
    [write] = of_kind(clues_of(Network({"hub": Sessions()}, moves=moves)), "write")
    assert (write.step, sources(write)) == (1, ['del self.sessions["a"]'])


class Scale(Node):
    def __init__(self):
        self.is_off = False
        self.tare = 1
        self.load = 0

    def receive(self, sender, weights):
        if self.is_off:
            return
        if sender is None:
            self.tare += 2
            gross = []
            for weight in weights:
                if weight < 5:
                    gross.append(weight + self.tare)
            self.load = sum(gross)


class BlindScale(Scale):
    def receive(self, sender, weights):
        if self.is_off:
            return
        if sender == "lab" and len(weights) > 1:
            self.tare = 0
        elif sender is None:
            self.load = sum(weights)


def is_light(scale):
    return scale.load < 5


@pytest.mark.parametrize(("kind", "tests"), [(Scale, ["if weight < 5:"]), (BlindScale, [])])
def test_a_write_has_the_test_that_admitted_its_value_and_no_unrelated_one(kind, tests):
    network = Network({"scale": kind()}, moves=[Inject("scale", (4, 9))], always=[is_light])
    [write] = of_kind(clues_of(network), "write")
    assert [source for source in sources(write) if source.startswith("if")] == tests


def test_a_value_that_was_replaced_before_it_was_read_is_no_clue():
    class Meter(Node):
        def __init__(self):
            self.last = self.load = 0

        def receive(self, sender, weight):
            self.last = weight
            self.load = 2 * self.last

    moves = [[Inject("scale", 1), Inject("scale", 3)]]
    clues = clues_of(Network({"scale": Meter()}, moves=moves, always=[is_light]))
    assert [clue.text for clue in clues] == ["scale.load changes from 2 to 6"]


class Picker(Node):
    def __init__(self):
        self.costs = {"old": 1}
        self.best = "old"
        self.heard = 0

    def receive(self, sender, name):
        self.heard += 1
        if name != "noise":
            self.costs[name] = 1
            cheapest = min(sorted(self.costs, reverse=True), key=self.costs.get)
            self.best = cheapest


def test_a_value_that_is_chosen_again_is_a_write_and_a_true_conjunct_is_no_clue():
    def switches(picker):
        return picker.heard > 0 and picker.best == "new"

    moves = [[Inject("picker", "new"), Inject("picker", "noise")]]
    [write] = of_kind(
        clues_of(Network({"picker": Picker()}, moves=moves, eventually_always=[switches])), "write"
    )
    assert (write.step, write.text) == (1, "picker.best is assigned again, and stays 'old'")
    assert [source.split()[0] for source in sources(write)] == ["cheapest", "self.best"]


class Till(Node):
    durable = ("paid",)

    def __init__(self):
        self.seen = set()
        self.paid = 0

    def receive(self, sender, bill):
        if bill not in self.seen:
            self.seen.add(bill)
            self.paid += 1


def test_a_crash_that_erases_tested_data_is_a_clue():
    def pays_once(till):
        return till.paid <= 1

    moves = [[Inject("till", "rent"), Inject("till", "rent")]]
    network = Network({"till": Till()}, moves=moves, crashes={"till": 1}, always=[pays_once])
    [crash] = [clue for clue in clues_of(network) if "crash" in clue.text]
    assert crash.text.startswith("till.seen changes from {'rent'} to set(), as till restarts")
    assert (crash.step, sources(crash)) == (3, ["if bill not in self.seen:"])


class Desk(Program):
    note = None

    async def main(self):
        await asyncio.start_server(self.serve, port=80)

    async def serve(self, reader, writer):
        with suppress(OSError):
            self.note = await reader.readline()
            writer.write(b"thanks\n")
            writer.write_eof()
        writer.close()


class Caller(Program):
    def __init__(self, exits):
        self.exits_with_main = exits

    async def main(self):
        _, self.writer = await asyncio.open_connection("desk", 80)
        self.writer.write(b"note\n")


class Alarm(Program):
    has_rung = False

    async def main(self):
        await asyncio.sleep(5)
        self.has_rung = True


def test_what_an_ordinary_close_cuts_off_is_no_clue():
    def is_quiet(alarm):
        return not alarm.has_rung

    nodes = {"desk": Desk(), "caller": Caller(exits=True), "alarm": Alarm()}
    network = Network(nodes, transport="tcp", always=[is_quiet])
    [trace] = roamcheck.check(network, deviations=0).traces.values()
    assert "cut off" in {m.fate for m in trace.system.presenter.messages(trace)}
    assert trace.clues == ()


def test_the_data_that_a_disconnect_loses_is_the_clue_and_not_the_handshake():
    def has_note(desk):
        return desk.note == b"note\n"

    nodes = {"desk": Desk(), "caller": Caller(exits=False)}
    network = Network(nodes, transport="tcp", disconnects=1, eventually_always=[has_note])
    [fate] = clues_of(network, deviations=1)
    assert "note" in fate.text


class Hasty(pubsub.Broker):
    """Holds its first event until a timer fires, and sends the others at once."""

    def start(self):
        self.count = 0
        self.held = []

    def on_publish(self, event):
        self.count += 1
        if self.count == 1:
            self.held.append(event)
        else:
            self.send("s1", event)

    def timers(self):
        return ["release"] if self.held else []

    def timeout(self, name):
        self.send("s1", self.held.pop())


class Filter(pubsub.Subscriber):
    def start(self):
        self.seen = set()

    def on_message(self, event):
        if event not in self.seen:
            self.seen.add(event)
            self.deliver(event)


def test_an_event_out_of_order_has_the_send_that_overtakes_it_and_not_the_subscribers_filter():
    model = pubsub.model(Hasty, Filter, brokers=1, moves=0, topics="a", promises=["in_order"])
    clues = roamcheck.check(model)["in_order"].trace.clues
    assert clues[0].text.startswith("b1 sends e2")
    assert sources(clues[0]) == ["if self.count == 1:", 'self.send("s1", event)']
    assert not any("seen" in source for clue in clues for source in sources(clue))


class Reader(pubsub.Subscriber):
    def on_message(self, event):
        self.deliver(event)


class Spool(pubsub.Broker):
    """Its text is far longer than a trace shows, and has the events only at its end."""

    def start(self):
        self.banner = "x" * 1_000
        self.spool = deque(maxlen=1)

    def on_publish(self, event):
        self.spool.append(event)
        self.on_link_up(None)

    def returned(self, other, event):
        self.on_publish(event)

    def on_link_up(self, other):
        while self.spool and "s1" in self.clients:
            self.send("s1", self.spool.popleft())


def test_an_evicted_event_is_found_by_value_with_the_limit():
    model = pubsub.model(Spool, Reader, brokers=1, topics="a", promises=["no_loss"])
    trace = roamcheck.check(model)["no_loss"].trace
    fate, *_ = trace.clues
    assert re.fullmatch(r"\w+ drops the event from `spool`, without sending it", fate.text)
    assert any("self.spool.maxlen = 1" in line.remark for line in fate.lines)
    assert f"In step {fate.step}, {fate.text}." in " ".join(str(trace).split())


class Logger(pubsub.Broker):
    def start(self):
        self.members = set()
        self.log = []

    def on_link_up(self, client):
        self.members.add(client)

    def on_link_down(self, client):
        self.members.discard(client)  # wrong if the client is back already

    def on_publish(self, event):
        self.log.append(event)
        self.broadcast(self.members, event)


def test_an_event_that_is_only_logged_gets_a_clue_on_why_it_was_not_sent():
    options = {"brokers": 1, "topics": "a", "kinds": "reconnect", "promises": ["in_order"]}
    stored, cause = clues_of(pubsub.model(Logger, Reader, **options))
    assert sources(stored) == ["self.log.append(event)"]
    assert "self.members.discard(client)" in sources(cause)


def test_a_lost_event_of_the_papers_says_since_when_the_route_is_wrong():
    result = roamcheck.check("client-then-broker", properties=["delivered"])
    trace = result["delivered"].trace
    route, fate, *_ = trace.clues
    assert (route.kind, route.step) == ("route", 10)
    assert route.lines[-1].place == "TR19 Alg. 7 l.52"
    assert (fate.kind, fate.step) == ("fate", 15)
    assert re.search(r"(?m)^◆ 10 ", trace.text())
    assert view_of(trace).marked_row == 10


def test_a_bundled_algorithm_is_named_and_its_source_needs_verbose(monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    ending = roamcheck.check("client-then-broker", properties=["delivered"]).ending()
    short = closing_text(ending)
    assert len(ending.clues) == 2
    assert "(TR19 Algorithm 7, lines 48, 52)" in short
    assert "T_j" not in short
    assert len(short.splitlines()) <= 13
    assert "if not fresher(T_j, i.stamp(s)):" in closing_text(ending, is_verbose=True)


def test_a_statement_without_a_tag_is_named_by_its_function_or_its_caller():
    trace = roamcheck.check("client-then-broker", properties=["delivered"])["delivered"].trace
    case = ScenarioInvestigation(trace, config_of(trace))
    ran = [s for k in (10, 15) for s in case.record(k, "b2").statements]
    untagged = {c.source: c for c in map(case.cite, ran) if ".py:" in c.place}
    assert format_references([untagged["return Reaction(i, tuple(sends))"]]) == (
        "TR19 Algorithm 1, lines 20–21"
    )
    assert all(each.algorithm.startswith("TR19 Algorithm") for each in untagged.values())


def matches_anyway(i, e, rules):
    return ["s1"]


def test_an_unwanted_event_has_the_broker_that_matched_it_and_the_unsubscription():
    scenario = {
        "format": "roamcheck-scenario/3",
        "name": "unwanted",
        "network": {"brokers": ["b1", "b2"], "leaders": ["b1"], "links": [["b1", "b2"]]},
        "filters": {"f1": {"f1": 1}, "f2": {"f2": 1}},
        "subscribers": {"s1": {"at": "b2", "filters": ["f1", "f2"]}},
        "publishers": {"p1": {"at": "b1"}},
        "events": {"e1": {"from": "p1", "attributes": {"f2": 1}}},
        "start": {"subscriptions": "settled"},
        "moves": [
            {"id": "m1", "do": "unsubscribe", "subscriber": "s1", "filter": "f2"},
            {"id": "m2", "do": "publish", "event": "e1", "when": "quiescent", "after": ["m1"]},
        ],
    }
    protocol = roamcheck.variant("mft-pubsub-r", replace={mftr_alg2_events.matched: matches_anyway})
    send, write = clues_of(scenario, protocol=protocol, properties=["no-phantom"])
    assert send.text.startswith("b1 still passes e1 on for s1")
    assert sources(send) == ['return ["s1"]']
    assert (write.step, write.text) == (1, "s1 unsubscribes from f2, which e1 matches")


def test_a_variant_is_not_called_the_printed_pseudocode():
    protocol = roamcheck.variant("mft-pubsub", replace={returns.concerned: keeps_nothing})
    text = closing_text(roamcheck.check("client-then-broker", protocol=protocol).ending())
    assert "default readings" in " ".join(text.split())
    assert "printed" not in text


def keeps_nothing(i, y, m, rules):
    return ()


def own_migrate(i, *arguments):
    return alg5_migrate.migrate(i, *arguments)


@pytest.mark.parametrize(("publisher", "subscriber"), [("b1", "b2"), ("b2", "b1")])
def test_a_returned_event_is_not_blamed_on_the_migration_in_the_same_step(publisher, subscriber):
    """The event goes back to the old parent b1, or to the migrating broker b2 itself."""
    scenario = {
        "format": "roamcheck-scenario/1",
        "name": "returned",
        "network": {
            "brokers": ["b1", "b2", "b3"],
            "leaders": ["b1"],
            "links": [["b1", "b2"], ["b1", "b3"]],
        },
        "filters": {"f1": {"f1": 1}},
        "subscribers": {"s1": {"at": subscriber, "filters": ["f1"]}},
        "publishers": {"p1": {"at": publisher}},
        "events": {"e1": {"from": "p1", "attributes": {"f1": 1}}},
        "start": {"subscriptions": "settled"},
        "moves": [
            {"id": "m1", "do": "publish", "event": "e1"},
            {"id": "m2", "do": "migrate", "after": ["m1"], "broker": "b2", "to": "b3"},
        ],
    }
    replaced = {returns.concerned: keeps_nothing, alg5_migrate.migrate: own_migrate}
    protocol = roamcheck.variant("mft-pubsub", replace=replaced)
    clues = clues_of(scenario, protocol=protocol, world="ideal", properties=["delivered"])
    [fate] = of_kind(clues, "fate")
    assert fate.text.startswith(f"{publisher} gets the event back")
    assert sources(fate) == ["return ()"]


def test_the_block_the_page_and_json_have_the_same_clues():
    result = roamcheck.check(leases())
    [trace] = result.traces.values()
    with pytest.raises(AssertionError) as failure:
        result.assert_holds()
    [write, *_] = json.loads(json.dumps(result.to_json()))["clues"]
    assert write["text"] == trace.clues[0].text
    assert write["text"] in str(failure.value).partition("FAILED")[2]
    assert "if self.ages[host] &lt; self.limit:" in detail_markup(view_of(trace))


def test_a_clue_that_cannot_be_computed_costs_no_counterexample(monkeypatch):
    monkeypatch.setattr(finder, "property_reads", lambda case: 1 / 0)
    monkeypatch.setattr(finder, "lost_clues", lambda *_: 1 / 0)
    assert "FAILED" in repr(roamcheck.check(leases()))
