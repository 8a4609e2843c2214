"""Each kind of result prints commands that run as printed, even if paths contain spaces."""

import html
import re
import shlex

import pytest

from support.commands import briefly, roamcheck
from support.tables import sample

pytest_plugins = ["pytester"]

MODEL = """
from roamcheck import IN_RANGE, Network, Node

class Peer(Node):
    def __init__(self):
        self.heard = False

    def start(self):
        self.send(IN_RANGE, "hello")

    def receive(self, sender, message):
        self.heard = True

def deaf(peer: Peer):
    return not peer.heard

def greeting(graph={"a": ["b"], "b": ["a"]}):
    return Network({name: Peer() for name in graph}, graph, always=[deaf])
"""
VARIANT = """
from roamcheck import variant
from roamcheck.spec.algorithms import alg4_timestamped_clients as alg4
from roamcheck.spec.rules import Reaction

def on_mig(i, z, m, rules):
    return Reaction(i)

protocol = variant("mft-pubsub", replace={alg4.on_mig: on_mig})
"""
NETWORK = "'my code/greeting.py'"
PROTOCOL = "--protocol 'my code/stuck.py'"
BROKERS = f"{PROTOCOL} --brokers 2 --kinds client-move"
SAMPLE = "--strategy random --seeds 2"
SEEDS = "--strategy random --seeds 2"


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    code = tmp_path / "Ann's work" / "my code"
    code.mkdir(parents=True)
    (code / "greeting.py").write_text(MODEL)
    (code / "stuck.py").write_text(VARIANT)
    return code.parent


def follow_advice(text, folder):
    """Run the commands in a text, and return their verbs."""
    pattern = r"(?:^ *|: +)roamcheck ((?:replay|check|hunt|search|report) .*)"
    commands = [*map(shlex.split, re.findall(pattern, text.replace("\\\n", ""), re.MULTILINE))]
    for words in commands:
        done = roamcheck(*briefly(words), cwd=folder)
        assert done.returncode == (0 if words[0] == "replay" else 1), done
    return {words[0] for words in commands}


def commands_on(page):
    blocks = re.findall(r"<code>(.*?)</code>", re.sub("</?span>", "", page.read_text()))
    return html.unescape("\n".join(blocks))


@pytest.mark.parametrize(
    "line",
    [
        f"check {NETWORK}",
        f"check {NETWORK} --nodes 2 --moves 0",
        f"hunt {NETWORK} --nodes 2 {SAMPLE}",
        f"hunt {NETWORK} {SAMPLE}",
        f"check client-migration {PROTOCOL}",
        f"check {BROKERS} --concurrent-moves 1",
        f"hunt {BROKERS} --moves 4 {SAMPLE}",
    ],
)
def test_the_advice_of_a_failure_runs(project, line):
    done = roamcheck(*shlex.split(line), "--first", "-v", "--traces", "my traces", cwd=project)
    assert "replay" in follow_advice(done.stdout, project), done


@pytest.mark.parametrize(
    "line",
    sample(
        [
            NETWORK,
            f"{NETWORK} --nodes 2 --moves 0",
            f"{NETWORK} --nodes 2 {SEEDS}",
            f"client-migration {PROTOCOL} --property routing-converged",
            f"{BROKERS} --concurrent-moves 1",
            f"{BROKERS} --moves 4 {SEEDS}",
        ],
        rows=3,
    ),
)
def test_the_advice_of_a_report_runs_where_the_report_ran(project, line):
    out = project.parent / "all results" / "my rows"
    swept = roamcheck("sweep", *shlex.split(line), "--master=none", "--out", out, cwd=project)
    assert swept.returncode == 1, swept
    follow_advice(swept.stdout, project)
    done = roamcheck("report", "my rows", "--html", "page.html", cwd=out.parent)
    assert "replay" in follow_advice(done.stdout, out.parent), done
    assert "replay" in follow_advice(commands_on(out.parent / "page.html"), out.parent)


def test_the_command_on_a_page_runs_beside_its_trace(project):
    roamcheck("check", "my code/greeting.py", "--pages", "--traces", ".", cwd=project)
    (page,) = project.glob("*.html")
    assert follow_advice(commands_on(page), project) == {"replay"}


def test_pytest_finds_a_variant_beside_the_test(project, pytester):
    test = project / "my code" / "test_stuck.py"
    call = "roamcheck('client-migration', protocol='stuck.py', first=True).holds()"
    test.write_text(f"def test_it(roamcheck):\n    {call}\n")
    result = pytester.runpytest(test)
    (words,) = {*re.findall(r"roamcheck (replay .*)", result.stdout.str())}
    assert roamcheck(*shlex.split(words)).returncode == 0
