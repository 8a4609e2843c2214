"""A pass that has relied on a keyword's default is searched again without that assumption."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from roamcheck import ALL, Crash, LinkDown, LinkUp, Network, Node, check
from roamcheck.checker.core import second_search
from roamcheck.checker.core.check_network import NetworkCheck
from tests.checker.core import unstated_models as models
from tests.support.commands import roamcheck

FILE = Path(models.__file__)
# Each model, with the code of its doubt and the keyword that the doubt names.
ROWS = [
    ("early_timeouts", "untried-timeout", "early_timeouts"),
    ("transport", "transport", "transport"),
    ("connections", "dropped-dial", "connections"),
    ("atomic_handlers", "send-before-save", "atomic_handlers"),
    ("late_accepts", "transport", "late_accepts"),
    ("exits_with_main", "early-exit", "exits_with_main"),
    ("tick", "coarse-clock", "tick"),
    ("order", "send-before-save", "atomic_handlers"),
]
NAMES = [name for name, _, _ in ROWS]


def codes(result):
    return [each.code for each in result.warnings]


@pytest.fixture
def searches(monkeypatch):
    """The keywords of each second search."""
    found = []
    check_trying = NetworkCheck.check_trying

    def recording(self, changes, *arguments):
        found.extend(changes)
        return check_trying(self, changes, *arguments)

    monkeypatch.setattr(NetworkCheck, "check_trying", recording)
    return found


@pytest.mark.parametrize(("name", "code", "keyword"), ROWS)
def test_a_hidden_bug_is_a_doubt_whose_trace_replays(tmp_path, name, code, keyword):
    done = roamcheck("check", f"{FILE}:{name}", "--json", "report.json", cwd=tmp_path)
    report = json.loads((tmp_path / "report.json").read_text())
    assert (done.returncode, report["warning_codes"]) == (3, [code])
    assert keyword in report["warnings"][0]
    (path,) = report["warning_traces"].values()
    replayed = roamcheck("replay", path, "--model", f"{FILE}:{name}", cwd=tmp_path)
    assert replayed.returncode == 0
    assert "is violated" in replayed.stdout
    assert "has changed" not in replayed.stdout + replayed.stderr


@pytest.mark.parametrize(("name", "code", "keyword"), ROWS)
def test_a_correct_twin_passes_in_silence(searches, name, code, keyword):
    result = check(getattr(models, name)(fixed=True))
    assert (result.ok, result.warnings, result.warning_traces) == (True, (), {})
    assert keyword in searches


@pytest.mark.parametrize(("name", "code", "keyword"), ROWS)
def test_a_stated_assumption_is_not_tried(searches, name, code, keyword):
    result = check(getattr(models, name)(stated=True))
    assert (result.ok, result.warnings) == (True, ())
    assert keyword not in searches


@pytest.mark.parametrize(("name", "code", "keyword"), ROWS)
def test_an_accepted_code_needs_no_second_search(searches, name, code, keyword):
    result = check(getattr(models, name)(), accept=code)
    assert (result.ok, codes(result)) == (True, [code])
    assert keyword not in searches


@pytest.mark.parametrize("name", NAMES[:5])
def test_every_engine_tries_the_fault(engine, name):
    assert check(getattr(models, name)(), engine=engine).exit_code == 3


def test_no_strict_lists_only_the_real_doubts():
    assert codes(check(models.atomic_handlers(), strict=False)) == ["send-before-save"]
    assert codes(check(models.atomic_handlers(fixed=True), strict=False)) == []


def test_an_assertion_shows_the_counterexample():
    with pytest.raises(AssertionError, match="crashes in receive"):
        check(models.atomic_handlers()).assert_holds()


def test_a_network_that_cannot_be_tcp_states_its_assumption(searches):
    result = check(models.transport(losses=1))
    assert (result.ok, searches) == (True, [])
    assert "a link returns only after both ends" in " ".join(str(result).split())


def at_most_twice(bank):
    return bank.charges <= 2


def never(bank):
    return bank.charges == 0


def test_a_doubt_concerns_only_its_property_even_beside_a_violation():
    result = check(replace(models.early_timeouts(), always=[never, models.once, at_most_twice]))
    assert result[never].failed
    assert result[models.once].undecided
    assert result[at_most_twice].ok


class StrictBank(models.Bank):
    def receive(self, sender, message):
        if self.charges == self.fixed:
            raise ValueError("paid twice")
        self.charges += 1
        self.send(sender, "done")


def test_an_exception_is_a_doubt_even_without_properties():
    result = check(Network({"payer": models.Payer(), "bank": StrictBank(1)}))
    assert (result.exit_code, codes(result)) == (3, ["untried-timeout"])
    assert result.warning_traces["no_exception.early_timeouts"].error


def test_accepting_one_property_hides_no_exception():
    nodes = {"payer": Payer(), "bank": StrictBank(2)}
    network = Network(nodes, always=[models.once])
    result = check(network, accept="untried-timeout:once")
    assert result.exit_code == 3
    assert "no_exception.early_timeouts" in result.warning_traces


class Payer(models.Payer):
    def timeout(self, name):
        self.send("bank", "pay")
        self.send("bank", "pay")


class Echo(Node):
    """Counts for ever, once its timer has fired early."""

    count = 0

    def start(self):
        self.send("bank", "pay")
        self.set_timer("bank")

    def timeout(self, name):
        self.count += 1
        self.set_timer("count")

    def receive(self, sender, message):
        self.cancel_timer("bank")


def endless():
    return Network({"payer": Echo(), "bank": models.Bank(True)}, always=[models.once])


def test_a_second_search_that_grows_is_stopped_and_leaves_the_doubt(monkeypatch):
    monkeypatch.setattr(second_search, "LEAST_STATES", 100)
    result = check(endless())
    assert (result.exit_code, codes(result)) == (3, ["untried-timeout"])
    assert "grew too large" in result.warnings[0]


def counted(server):
    return server.count >= 0


def flapping(server=None, **keywords):
    nodes = {"server": server or models.Sessions(True, 1), "phone": Node()}
    may = [LinkDown("phone", "server"), LinkUp("phone", "server")]
    return Network(nodes, may=may, always=[counted], **keywords)


class Redialler(Node):
    def link_down(self, peer):
        self.open(peer)


def redialling():
    nodes = {"server": models.Sessions(True, 1), "phone": Redialler()}
    return Network(nodes, disconnects=ALL, always=[counted])


@pytest.mark.parametrize("model", [flapping, redialling])
def test_endless_reconnects_get_a_brief_search_and_then_a_bounded_one(monkeypatch, model):
    monkeypatch.setattr(second_search, "BRIEF_STATES", (100, 100))
    result = check(model())
    assert (result.exit_code, codes(result)) == (0, ["partly-tried"])
    assert "capacity=2" in result.warnings[0]


class Impatient(Node):
    def start(self):
        self.open("server")

    def timers(self):
        return {"redial": 2}

    def timeout(self, name):
        self.open("server")


def test_dials_that_pile_up_stop_at_a_depth_and_keep_the_doubt(monkeypatch):
    monkeypatch.setattr(second_search, "GROWTH", 2)
    monkeypatch.setattr(second_search, "LEAST_DEPTH", 40)
    nodes = {"server": models.Sessions(True, 1), "phone": Impatient()}
    keywords = {"transport": "tcp", "latency": 1, "late_accepts": False, "atomic_handlers": True}
    result = check(Network(nodes, [], [Crash("server")], always=[counted], **keywords))
    assert (result.exit_code, codes(result)) == (3, ["dropped-dial"])
    assert "grew too large" in result.warnings[0]


class Forgetful(models.Sessions):
    def link_up(self, peer):
        self.count = 1


def test_a_brief_search_still_finds_a_counterexample():
    assert [*check(flapping(Forgetful(True, 1))).warning_traces] == ["counted.transport"]


@pytest.mark.parametrize("bound", [{"capacity": 2}, {"at_most": 8}, {"concurrent_moves": 3}])
def test_bounded_reconnects_get_the_whole_search(monkeypatch, bound):
    monkeypatch.setattr(second_search, "BRIEF_STATES", (1, 1))
    result = check(flapping(**bound))
    assert (result.ok, codes(result)) == (True, [])


def test_the_time_limit_covers_the_second_search(monkeypatch):
    monkeypatch.setattr(second_search, "LEAST_STATES", 10**9)
    monkeypatch.setattr(second_search, "LEAST_DEPTH", 10**9)
    result = check(endless(), seconds=1)
    assert (result.exit_code, result.stats.time_limit) == (3, 1)


@pytest.mark.parametrize(("error", "exit_code"), [(MemoryError, 3), (KeyboardInterrupt, 130)])
def test_a_second_search_that_is_aborted_does_not_pass(monkeypatch, error, exit_code):
    def abort(*_):
        raise error

    monkeypatch.setattr(NetworkCheck, "second_search", abort)
    done = roamcheck("check", f"{FILE}:atomic_handlers", "--set", "fixed=true")
    assert done.returncode == exit_code


def test_the_tick_is_refined_until_it_meets_every_duration():
    assert "within_lease.tick" in check(models.window()).warning_traces
    assert check(models.window(fixed=True)).ok


def test_a_crash_move_cannot_cut_a_program_so_a_late_save_stays_a_doubt():
    assert codes(check(models.order(by_move=True))) == ["send-before-save"]
    assert check(models.order(by_move=True, stated=True)).ok
    assert check(models.order(by_move=True, fixed=True)).ok


@pytest.mark.parametrize(
    ("name", "code"), [("order", ROWS[-1][1]), ("exits_with_main", "early-exit")]
)
def test_deviations_try_the_faults_too(name, code):
    result = check(getattr(models, name)(), deviations=1)
    assert (result.exit_code, codes(result)) == (3, [code])
    assert result.warning_traces
    assert check(getattr(models, name)(fixed=True), deviations=1).ok


@pytest.mark.parametrize(
    ("name", "code"), [("payments", "untried-timeout"), ("sessions", "transport")]
)
def test_scopes_try_the_faults_too(tmp_path, name, code):
    command = "check", f"{FILE}:{name}", "--nodes", "2"
    done = roamcheck(*command, "--json", "report.json", cwd=tmp_path)
    report = json.loads((tmp_path / "report.json").read_text())
    assert (done.returncode, report["warning_codes"]) == (3, [code])
    (path,) = report["warning_traces"].values()
    assert "is violated" in roamcheck("replay", path, "--model", command[1], cwd=tmp_path).stdout
    assert roamcheck(*command, "--set", "fixed=true", cwd=tmp_path).returncode == 0


def test_a_damaged_list_of_tried_keywords_is_refused(tmp_path):
    model = f"{FILE}:early_timeouts"
    roamcheck("check", model, cwd=tmp_path)
    (path,) = tmp_path.rglob("*.jsonl")
    path.write_text(path.read_text().replace('{"early_timeouts": 1}', '{"nodes": 1}'))
    assert roamcheck("replay", path, "--model", model).returncode == 2
