"""A swept hunt and its report give the warnings and the exit code of `hunt`."""

import json
import re
import shlex
from dataclasses import replace

import pyarrow.parquet as pq
import pytest

import roamcheck as api
from roamcheck import IN_RANGE, Network, Node, Walk
from roamcheck.checker.hunts.totals import HuntTotals, RunFacts
from roamcheck.checker.sweeps.plans.hunts.verdict import judge_hunts
from roamcheck.checker.sweeps.stores.local_store import LocalStore
from roamcheck.checker.verdicts.gate import Gate
from roamcheck.nodes.warning_codes import Code, CodedWarning
from support.commands import roamcheck

BROKERS = ["--protocol=mft-pubsub-r", "--brokers=2-3", "--moves=6"]


class Peer(Node):
    def __init__(self, echoes=False):
        self.echoes = echoes
        self.heard = 0

    def start(self):
        self.send(IN_RANGE, "hello")

    def receive(self, sender, message):
        self.heard += 1
        if self.echoes:
            self.send(sender, message)


def sane(peer: Peer):
    return peer.heard >= 0


def negative(peer: Peer):
    return peer.heard < 0


def model(graph, case="clean"):
    peers = {name: Peer(echoes=case in ("endless", "restless")) for name in graph}
    keywords = {
        "parked": {"nodes": peers | {"phone": Peer()}, "may": [Walk("phone", "n00", "n01")]},
        "unreached": {"sometimes": [negative]},
        "untriggered": {"leads_to": [(negative, sane)]},
        "restless": {"on_rest": lambda n00: api.Change()},
        "violated": {"always": [negative]},
    }.get(case, {})
    return Network(**{"nodes": peers, "links": graph, "when_quiescent": [sane]} | keywords)


def network(case):
    return [f"{__file__}:model", "--nodes=2", "--steps=40", f"--set=case={case}"]


def judged(folder, *words):
    """Return the exit code, the JSON, and the options that the command advises."""
    done = roamcheck(*words, "--json=out.json", cwd=folder)
    assert done.returncode != 2, done.stderr
    advice = shlex.split(" ".join(re.findall(r"--accept (?:'[^']*'|\S+)", done.stdout)))
    return done.returncode, json.loads((folder / "out.json").read_text()), advice


def sweep(folder, words, seeds):
    options = f"--seeds={seeds}", "--strategy=swarm", "--master=none", "--out=swept"
    return judged(folder, "sweep", *words, *options)


CASES = {  # the options, the seeds, the exit code, and the codes of the warnings to accept
    "clean": (network("clean"), 2, 0, []),
    "parked": (network("parked"), 13, 3, ["unused-move"]),
    "endless": (network("endless"), 2, 3, ["unfinished-run", "never-judged"]),
    "untriggered": (network("untriggered"), 2, 3, ["never-judged"]),
    "unreached": (network("unreached"), 2, 3, []),
    "restless": (network("restless"), 2, 3, []),
    "violated": (network("violated"), 1, 1, []),
    "brokers": (BROKERS, 12, 0, []),
    "busy-brokers": ([*BROKERS, "--steps=12"], 6, 3, ["unfinished-run", *["never-judged"] * 6]),
}


@pytest.mark.parametrize("case", CASES)
def test_all_three_agree_and_their_advice_works(case, tmp_path):
    words, seeds, expected, codes = CASES[case]
    hunt = "hunt", *words, f"--seeds={seeds}", "--strategy=swarm"
    code, hunted, advice = judged(tmp_path, *hunt)
    assert (code, [label.partition(":")[0] for label in advice[1::2]]) == (expected, codes)
    answers = sweep(tmp_path, words, seeds), judged(tmp_path, "report", "swept")
    for code, record, own_advice in answers:
        label = record["hunts"][0]["label"]
        assert (code, own_advice) == (expected, advice)
        assert record["warnings"] == [f"{label}: {text}" for text in hunted["warnings"]]
    if advice:
        assert judged(tmp_path, *hunt, *advice)[0] == 0
        assert judged(tmp_path, "report", "swept", *advice)[0] == 0


def test_a_run_that_was_cut_off_is_not_counted_as_judged():
    result = api.hunt(protocol="mft-pubsub-r", brokers=2, steps=30, examples=10, strategy="swarm")
    assert 0 < result.unfinished_runs == 10 - result.judged_runs["eventual-quiescence"]
    assert (result.exit_code, result.warnings[0].code) == (3, "unfinished-run")


def test_a_hunt_that_never_rests_cannot_be_accepted():
    result = api.hunt(
        model, params={"case": "restless"}, nodes=2, steps=40, examples=2, strict=False
    )
    assert (result.exit_code, result.restless_runs) == (3, 2)


def test_missing_seeds_and_old_rows_never_pass(tmp_path):
    sweep(tmp_path, network("clean"), 2)
    verdict = judge_hunts(LocalStore(tmp_path / "swept"), Gate())
    assert (verdict.exit_code, verdict.passes_strict) == (0, True)
    assert not replace(verdict, planned_seeds=3).passes_strict
    for path in (tmp_path / "swept" / "jobs").glob("*.parquet"):
        pq.write_table(pq.read_table(path).drop_columns("gate_facts"), path)
    assert judged(tmp_path, "report", "swept")[0] == 3


def test_the_warning_of_one_graph_hides_no_other_kind_in_any_order():
    dials = [CodedWarning(Code.DROPPED_DIAL, f"a dial of {name}") for name in ("n01", "n00")]
    clock = CodedWarning(Code.REAL_TIME, "a clock")
    runs = [(0, RunFacts(searched=dials[:1])), (1, RunFacts(searched=[dials[1], clock]))]
    for order in runs, runs[::-1]:
        total = HuntTotals()
        for seed, facts in order:
            part = HuntTotals()
            part.add(seed, RunFacts.from_text(facts.to_text()))
            total.merge(part)
        assert total.warnings() == [dials[0], clock]
