"""No value is dropped, and a variant or a scenario works in the place of a model."""

import json
from pathlib import Path

import pytest

from roamcheck.checker import loader
from support.commands import roamcheck

BOTH = "--protocol mft-pubsub --protocol mft-pubsub-r"
REPAIR = "--brokers 2 --protocol mft-pubsub-r"
SWEEP = "--master none --out out.d"
VARIANT = """
from roamcheck import variant
from roamcheck.spec.messages import Pub
from roamcheck.spec.rules import Reaction

def swallow(i, z, m, rules):
    return Reaction(i)

protocol = variant("mft-pubsub", handlers={Pub: swallow})
"""
NETWORK = """
from roamcheck import Network, Node

class Idle(Node):
    def receive(self, sender, message):
        pass

def network(size=1):
    return Network({f"n{k}": Idle() for k in range(size)})
"""


@pytest.fixture
def run(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "mine.py").write_text(VARIANT)
    (tmp_path / "both.py").write_text(VARIANT + NETWORK)
    (tmp_path / "idle.py").write_text(NETWORK)
    return lambda line: roamcheck(*line.split())


@pytest.mark.parametrize(
    "line",
    [
        f"check client-then-broker --property delivered {BOTH}",
        "check idle.py --set size=2 --set size=1",
        "check idle.py --max-states=9 --max-states 10",
        f"check --enumerate {REPAIR} --brokers 1 --moves 0 --property well-formed",
        f"hunt {REPAIR} --seeds 1 --seeds 20 --workers 1",
        f"sweep idle.py --max-states 9 --max-states 10 {SWEEP}",
        f"sweep {REPAIR} --brokers 1 --concurrent-moves 1 --property well-formed {SWEEP}",
        f"sweep idle.py --set size=1 --set size=2 {SWEEP}",
        "check client-migration --reading on-return=reroute --reading on-return=drop",
        "check idle.py --engine spark --conf a=1 --conf a=2",
        "check client-migration mine.py --protocol mft-pubsub-r",
        "hunt idle.py --seed 1 --seed 2",
        "simulate idle.py --set size=1 --set size=2",
        "probability idle.py --max-states 1 --max-states 2",
        "scenarios show figure-1b --json a --json b",
    ],
)
def test_two_values_for_one_option_are_refused(run, line):
    done = run(line)
    assert (done.returncode, done.stdout, done.stderr.count("\n")) == (2, "", 1)
    assert "takes one value" in done.stderr


@pytest.mark.parametrize("line", ["check idle.py", "hunt idle.py", "prove idle.py", "report out.d"])
@pytest.mark.parametrize("flags", ["--strict --no-strict", "--no-strict --strict"])
def test_a_switch_and_its_negation_are_refused(run, line, flags):
    done = run(f"{line} {flags}")
    assert (done.returncode, "--strict contradicts --no-strict" in done.stderr) == (2, True)


@pytest.mark.parametrize("line", ["scenarios", "scenarios lst"])
def test_a_missing_or_unknown_subcommand_is_a_usage_error(run, line):
    assert run(line).returncode == 2


def test_equal_values_and_repeatable_options_are_accepted(run):
    line = "check client-migration-publish --property delivered --property no-duplicate"
    line += " --protocol mft-pubsub-r --protocol mft-pubsub-r"
    done = run(f"{line} --max-states 9999 --max-states 9999 --strict --strict --json -")
    assert done.returncode == 0, done.stderr
    assert {"delivered", "no-duplicate"} <= json.loads(done.stdout)["properties"].keys()


@pytest.mark.parametrize(
    "line",
    [
        "check mine.py --brokers 2 --first",
        "check client-migration-publish mine.py:protocol",
        "check both.py:protocol client-migration-publish",
        "hunt mine.py --protocol mine.py --first --workers 1",
        f"sweep mine.py --brokers 2 --seeds 4 --property delivered {SWEEP}",
    ],
)
def test_a_variant_is_taken_in_the_place_of_a_model(run, line):
    done = run(line)
    assert done.returncode == 1, done.stderr
    assert "mft-pubsub+" in done.stdout


def test_a_file_with_a_network_stays_a_model(run):
    assert json.loads(run("check both.py --json -").stdout)["network"] == "network"


@pytest.mark.parametrize("target", ["both.py", "both.py:network"])
def test_a_model_beside_a_variant_is_imported_only_by_its_command(run, monkeypatch, target):
    monkeypatch.setattr(loader, "load_factory", lambda *_: pytest.fail("imported"))
    assert not loader.is_variant(target)


@pytest.mark.parametrize(
    "source",
    [
        VARIANT + "# Network(...) is not needed here\n",
        '"""It needs no Network(...)."""' + VARIANT,
        "'''It's no Network(...).'''" + VARIANT,
        VARIANT + 'NOTE = "a \\"Network(...)\\" is not needed"\n',
        VARIANT.replace("protocol = variant", "MARK = '#'; protocol = variant"),
        VARIANT.replace("import variant", "import variant as changed").replace(
            "protocol = variant", "mine = changed"
        ),
    ],
    ids=["comment", "docstring", "single-quotes", "string", "hash-in-string", "alias"],
)
def test_a_variant_is_known_however_its_file_makes_it(run, source):
    Path("other.py").write_text(source)
    assert run("check client-migration-publish other.py").returncode == 1


def test_a_variant_alone_is_refused_with_what_it_lacks(run):
    done = run("check mine.py")
    assert (done.returncode, "--brokers 2" in done.stderr) == (2, True)


def test_a_scenario_and_a_model_are_hunted_together(run):
    done = run("hunt client-then-broker idle.py --seeds 20 --workers 1 --json -")
    records = [*map(json.loads, done.stdout.splitlines())]
    assert (done.returncode, len(records), "--nodes" in done.stderr) == (1, 2, False)
    assert records[0]["properties"]["delivered"]["verdict"] == "violated"


ENUMERATE = "check --enumerate --brokers 2 --moves 1 --kinds client-move"
SOUND = """
from roamcheck import variant
from roamcheck.spec.repaired import mftr_alg2_events as events, mftr_alg3_filters as filters

def on_pub(i, z, m, rules):
    return events.on_pub(i, z, m, rules)

def apply_change(i, m):
    return filters.apply_change(i, m)

protocol = variant(
    "mft-pubsub-r", replace={events.on_pub: on_pub, filters.apply_change: apply_change}
)
"""


@pytest.mark.parametrize(
    "line",
    [
        "check client-migration-publish",
        "check --brokers 2 --first --max-states 2000",
        f"{ENUMERATE} --at-most 8",
        "hunt --brokers 2-3 --regressions --first --seeds 5 --workers 1",
        "hunt client-migration-publish --seeds 5",
    ],
)
def test_each_of_several_variants_is_run(run, line):
    Path("sound.py").write_text(SOUND)
    done = run(f"{line} mine.py sound.py --json out.json")
    assert done.returncode == 1, done.stderr
    *_, last_screen = done.stdout.split("\n\n")
    assert last_screen.startswith("FAILED  1 of 2 models")
    assert "sound.py" in last_screen
    records = [*map(json.loads, Path("out.json").read_text().splitlines())]
    assert "mine" in str(records[:2])
    assert len(records) >= 2


def test_variants_of_one_name_keep_their_own_traces_and_commands(run):
    Path("other").mkdir()
    Path("other/mine.py").write_text(VARIANT + "# a copy\n")
    line = "check client-migration-publish mine.py other/mine.py --property delivered"
    records = map(json.loads, run(f"{line} --json - --traces t").stdout.splitlines())
    assert len({each["properties"]["delivered"]["trace"] for each in records}) == 2
    advice = run(f"{ENUMERATE} --at-most 1 --property no-duplicate mine.py other/mine.py").stdout
    assert all(f"--protocol {each}" in advice for each in ("mine.py", "other/mine.py"))


@pytest.mark.parametrize("rest", ["client-migration --checkpoint c", "idle.py"])
def test_what_cannot_take_several_variants_is_refused(run, rest):
    done = run(f"check mine.py both.py:protocol {rest}")
    assert (done.returncode, done.stdout, "--protocol" in done.stderr) == (2, "", False)


@pytest.mark.parametrize("line", [ENUMERATE, f"sweep --generate 3 --brokers 2 --moves 1 {SWEEP}"])
def test_a_function_that_no_scenario_has_run_is_named(run, line):
    Path("sound.py").write_text(SOUND)
    text = run(f"{line} sound.py --workers 1").stdout
    assert "the variant's apply_change never ran" in text
    assert "the variant's on_pub never ran" not in text


@pytest.mark.parametrize(
    ("command", "rest"),
    [
        ("check", "mine.py --help"),
        ("hunt", "-h mine.py"),
        ("check", "mine.py --help-all"),
        ("hunt", "--no-such-option --help"),
        ("sweep", "mine.py --out --help"),
        ("replay", "a b c --help"),
        ("scenarios show", "--no-such-option --help"),
    ],
)
def test_help_wins_over_the_other_words(run, command, rest):
    done = run(f"{command} {rest}")
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.startswith(f"Usage: roamcheck {command} [")


def test_an_unfinished_check_of_a_timed_model_advises_one_command(run):
    Path("timed.py").write_text("""
from roamcheck import Network, Node

class Clock(Node):
    def start(self):
        self.timeout("beat")

    def timeout(self, name):
        self.set_timer("beat", 0.5 + ord(self.name) % 4)

network = Network({name: Clock() for name in "abc"}, latency=0.1)
""")
    done = run("check timed.py --max-states 5 --no-reduction")
    assert (done.returncode, "roamcheck hunt timed.py" in done.stdout) == (3, True)
