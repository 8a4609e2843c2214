"""A hunt tries the faults that a model rules out only by leaving out a keyword."""

import asyncio
from dataclasses import replace

import pytest

import roamcheck as api
from roamcheck import Inject, LinkDown, LinkUp, Network, Node, Program
from roamcheck.checker.hunts.networks import graph_hunter
from support.commands import roamcheck as command


class Payer(Node):
    def start(self):
        self.send("bank", "pay")
        self.set_timer("bank")

    def timeout(self, name):
        self.send("bank", "pay")

    def receive(self, sender, message):
        self.cancel_timer("bank")


class Bank(Node):
    def __init__(self, fixed):
        self.fixed, self.charges = fixed, 0

    def receive(self, sender, message):
        self.charges = 1 if self.fixed else self.charges + 1
        self.send(sender, "done")


def charged_once(bank):
    return bank.charges <= 1


def retry(fixed=False):
    return Network({"payer": Payer(), "bank": Bank(fixed)}, always=[charged_once])


class Voter(Node):
    durable = ("voted",)

    def __init__(self, fixed):
        self.fixed, self.voted = fixed, False

    def receive(self, sender, message):
        if not self.voted:
            self.voted = self.fixed
            self.send(sender, "yes")
            self.voted = True


class Candidate(Node):
    won = False

    def start(self):
        self.send("voter", "vote")

    def receive(self, sender, message):
        self.won = True


def one_winner(a, b):
    return not (a.won and b.won)


def vote(fixed=False):
    nodes = {"voter": Voter(fixed), "a": Candidate(), "b": Candidate()}
    return Network(nodes, crashes={"voter": 1}, always=[one_winner])


class Dialler(Node):
    def receive(self, sender, message):
        self.open("server")


class Sessions(Node):
    def __init__(self, fixed, count):
        self.fixed, self.count = fixed, count

    def link_up(self, peer, *, connection=None):
        self.count = 1 if self.fixed else self.count + 1


def one_session(server):
    return server.count <= 1


def dial(fixed=False):
    nodes = {"client": Dialler(), "server": Sessions(fixed, 0)}
    moves = [Inject("client", 1), Inject("client", 2)]
    return Network(nodes, links=[], moves=moves, transport="tcp", always=[one_session])


class Registry(Node):
    def __init__(self, fixed):
        self.fixed, self.count = fixed, 1

    def link_up(self, peer):
        self.count = self.count + 1 if self.fixed else 1

    def link_down(self, peer):
        self.count = self.count - 1 if self.fixed else 0


def is_known(server):
    return server.count == 1


def reconnect(fixed=False, graph=None):
    nodes = {name: Node() for name in graph or ()} | {"server": Registry(fixed), "phone": Node()}
    moves = [[LinkDown("phone", "server"), LinkUp("phone", "server")]]
    links = [("phone", "server"), *((a, b) for a in graph or () for b in graph[a] if a < b)]
    return Network(nodes, links, moves=moves, eventually_always=[is_known])


class End(Node):
    is_linked = False

    def link_up(self, peer):
        self.is_linked = True

    def opened(self, peer, instead_of):
        self.is_linked = True


def both_know(a, b):
    return a.is_linked == b.is_linked


def handshake(fixed=False):
    kind = "when_quiescent" if fixed else "always"
    nodes = {"a": End(), "b": End()}
    return Network(nodes, [], moves=[LinkUp("a", "b")], transport="tcp", **{kind: [both_know]})


class Shop(Program):
    durable = ("orders",)

    def __init__(self, fixed):
        self.fixed, self.orders = fixed, 0

    async def main(self):
        server = await asyncio.start_server(self.serve, "0.0.0.0", 80)
        await server.serve_forever()

    async def serve(self, reader, writer):
        self.orders = int(self.fixed)
        writer.write(b"saved\n")
        self.orders = 1
        writer.close()


class Buyer(Program):
    is_confirmed = False

    async def main(self):
        try:
            reader, writer = await asyncio.open_connection("shop", 80)
            self.is_confirmed = await reader.readline() == b"saved\n"
            writer.close()
        except OSError:
            pass


def is_kept(buyer, shop):
    return bool(shop.orders) or not buyer.is_confirmed


def order(fixed=False):
    nodes = {"shop": Shop(fixed), "buyer": Buyer()}
    return Network(nodes, transport="tcp", crashes={"shop": 1}, always=[is_kept])


class Flusher(Program):
    def __init__(self, fixed):
        self.fixed, self.is_flushed = fixed, False

    async def main(self):
        self.task = asyncio.create_task(self.flush())
        await asyncio.sleep(0)
        self.is_flushed = self.fixed

    async def flush(self):
        await asyncio.sleep(1)
        self.is_flushed = True


def is_flushed(app):
    return app.is_flushed


def flush(fixed=False):
    return Network({"app": Flusher(fixed)}, when_quiescent=[is_flushed])


PLAIN = [
    (retry, "untried-timeout:charged_once", "early_timeouts", 0, 1),
    (vote, "send-before-save:one_winner", "atomic_handlers", True, False),
    (dial, "dropped-dial:one_session", "connections", 1, 2),
    (reconnect, "transport:is_known", "transport", "link", "tcp"),
    (handshake, "transport:both_know", "late_accepts", False, True),
]
CASES = [
    *((model, label, keyword, 32) for model, label, keyword, *_ in PLAIN),
    (order, "send-before-save:is_kept", "atomic_handlers", 2),
    (flush, "early-exit:is_flushed", "exits_with_main", 1),
]


def stating(model, **keywords):
    return lambda: replace(model(), **keywords)


def hunt(model, examples=32, params=None, **options):
    sizes = {"nodes": "2-3"} if model is reconnect else {}
    return api.hunt(model, params=params, examples=examples, **sizes, **options)


@pytest.mark.parametrize(("model", "label", "keyword", "seeds"), CASES)
def test_a_failure_that_needs_an_unstated_fault_is_a_doubt(model, label, keyword, seeds):
    result = hunt(model, seeds)
    [doubt] = result.warnings
    assert (result.exit_code, doubt.label, result.failing_runs) == (3, label, {})
    assert f"{keyword}=" in doubt
    assert result.warning_traces[f"{doubt.subject}.{keyword}"].violation is not None


@pytest.mark.parametrize(("model", "seeds"), [(model, seeds) for model, *_, seeds in CASES])
def test_a_model_that_survives_the_fault_passes_in_silence(model, seeds):
    result = hunt(model, seeds, {"fixed": True})
    assert (result.exit_code, result.warnings, result.warning_traces) == (0, (), {})


@pytest.mark.parametrize(("model", "label", "keyword", "ruling_out", "allowing"), PLAIN)
def test_the_keyword_settles_the_doubt(model, label, keyword, ruling_out, allowing):
    assert api.hunt(stating(model, **{keyword: ruling_out}), examples=32).exit_code == 0
    assert api.hunt(stating(model, **{keyword: allowing}), first=True).exit_code == 1
    assert hunt(model, accept=label).exit_code == 0


def test_a_fault_that_the_network_cannot_have_is_skipped():
    result = api.hunt(stating(reconnect, duplicates=1), examples=32)
    assert (result.exit_code, result.warnings) == (0, ())


def test_a_trial_that_fails_without_its_fault_reports_a_violation(monkeypatch):
    def never_charged(bank):
        return not bank.charges

    def model():
        nodes = {"payer": Payer(), "bank": Bank(True)}
        return Network(nodes, crashes=1, always=[never_charged])

    usual = graph_hunter.GraphHunter.run

    def lucky(self, seed):
        return replace(usual(self, seed), failures=())

    monkeypatch.setattr(graph_hunter.GraphHunter, "run", lucky)
    result = api.hunt(model, examples=1)
    assert result["never_charged"].failed
    assert not result.warning_traces


@pytest.mark.parametrize(
    ("model", "seeds"), [(vote, 32), pytest.param(order, 2, marks=pytest.mark.slow)]
)
def test_workers_give_the_same_doubt_and_trace(model, seeds):
    alone, shared = hunt(model, seeds), hunt(model, seeds, workers=2)
    assert shared.warnings == alone.warnings
    assert [*map(str, shared.warning_traces.values())] == [*map(str, alone.warning_traces.values())]


def test_a_hunt_with_a_time_limit_tries_the_faults_too():
    result = api.hunt(reconnect, nodes="2-3", seconds=3)
    assert [each.label for each in result.warnings] == ["transport:is_known"]


def test_the_command_shows_and_saves_a_trace_that_replays(tmp_path):
    target = f"{__file__}:retry"
    done = command("hunt", target, "--seeds=32", "--traces", str(tmp_path))
    assert done.returncode == 3
    assert "charged_once.early_timeouts: the trace of the warning" in done.stdout
    [trace] = tmp_path.glob("*.jsonl")
    assert "charged_once is violated" in command("replay", str(trace), "--model", target).stdout


@pytest.mark.parametrize(("fixed", "exit_code"), [("false", 3), ("true", 0)])
def test_a_sweep_of_seeds_agrees_with_the_hunt(tmp_path, fixed, exit_code):
    words = f"{__file__}:reconnect", "--nodes=2-3", "--seeds=32", f"--set=fixed={fixed}"
    swept = command("sweep", *words, "--master=none", "--out", str(tmp_path / "out"))
    assert swept.returncode == exit_code


def test_the_fixture_tries_the_faults(roamcheck):
    roamcheck(retry, engine="hunt", examples=32, params={"fixed": True}).holds()
    failure = pytest.raises(pytest.fail.Exception, match='transport="link"')
    with pytest.warns(api.RoamcheckWarning), failure:
        roamcheck(reconnect, nodes="2-3", examples=32).holds()


def test_a_move_beyond_at_most_and_a_smaller_network_are_notes():
    def model(graph):
        nodes = {"a": Node(), "b": Node(), **{name: Node() for name in [*graph][3:]}}
        may = [LinkDown("a", "b"), LinkUp("a", "b")]
        return Network(nodes, [("a", "b")], may=may, at_most=1)

    result = api.hunt(model, nodes=4, examples=100)
    assert {each.label for each in result.warnings} == {"fewer-nodes", "unreached-move:LinkUp of a"}
    assert result.exit_code == 0


class Relay(Node):
    def __init__(self, other):
        self.other, self.last = other, 0

    def receive(self, sender, left):
        self.last = left
        if left > 1:
            self.send(self.other, left - 1)


def is_finished(a, b):
    return 0 in (a.last, b.last)


@pytest.mark.parametrize("kind", ["when_quiescent", "eventually_always"])
def test_accepting_cut_off_runs_does_not_pass_a_property_that_none_has_judged(kind):
    def model():
        nodes = {"a": Relay("b"), "b": Relay("a")}
        return Network(nodes, moves=[Inject("a", 500)], **{kind: [is_finished]})

    result = api.hunt(model, examples=8, steps=100, accept="unfinished-run")
    assert (result.judged_runs["is_finished"], result.exit_code) == (0, 3)
