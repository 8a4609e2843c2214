"""A variant's sets have one order in every process, and a result says if that matters."""

import json
import linecache
import os
import pickle
import subprocess
import sys
from pathlib import Path
from string import ascii_lowercase

import pytest

import roamcheck
from roamcheck.checker.papers.variants.variant import load_variant
from roamcheck.spec.algorithms import alg6_bmig
from support.commands import roamcheck as command
from support.shipped import unpickled_elsewhere

ONE_ORDER = "only its sorted order is checked"
LETTERS = [*ascii_lowercase]
FORWARDING = """
from roamcheck import variant
from roamcheck.spec.algorithms import alg1_mobile_clients
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Send

def on_pub(i, z, m, rules):
    sends = []
    for y in {y for f, y, _ in i.routing if y != z and rules.matches(f, m.event)}:
        if i.is_up(y):
            sends.append(Send(y, m))
        else:
            for s in {s for f, hop, s in i.routing if hop == y and rules.matches(f, m.event)}:
                i = i.enqueued(m.event, s)
    return Reaction(i, tuple(sends))

protocol = variant("mft-pubsub", replace={alg1_mobile_clients.on_pub: on_pub})
"""
FIRST_ONLY = """
from roamcheck import variant
from roamcheck.spec.algorithms import alg1_mobile_clients
from roamcheck.spec.rules import Reaction

def on_pub(i, z, m, rules):
    i, sends = alg1_mobile_clients.on_pub(i, z, m, rules)
    return Reaction(i, sends if {"all", "none"}.pop() == "all" else ())

protocol = variant("mft-pubsub", replace={alg1_mobile_clients.on_pub: on_pub})
"""
EXPRESSION = """
from collections import defaultdict
from roamcheck import variant
from roamcheck.spec.algorithms import alg6_bmig

CONSTANT = set("abcdefghijklmnopqrstuvwxyz")

def grouped(letters):
    groups = defaultdict(set)
    for letter in letters:
        group = groups[0]
        group.add(letter)
    return groups

def is_closer(i, s, h, h_j, rules):
    return {}

protocol = variant("mft-pubsub", replace={{alg6_bmig.is_closer: is_closer}})
"""
HUNT = """
import roamcheck
result = roamcheck.hunt(protocol="mine.py", brokers="2-8", seed=6, examples=3)
print(result.stats.transitions, result.warnings, [t.dumps() for t in result.traces.values()])
"""


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def loaded(source):
    Path("mine.py").write_text(source)
    return load_variant("mine.py")


def answer(variant):
    """Return what the linked replacement makes of the letters, and the warnings."""
    linked = variant.link()
    result = linked["alg6_bmig"].is_closer(None, ascii_lowercase, 0, 0, None)
    return result, [*linked.guards.warnings()]


@pytest.mark.parametrize(
    "expression",
    [
        "[x for x in {x for x in s}]",
        "list(set(s))",
        "[*frozenset(s)]",
        "list({*s[:9]} | {*s[9:]})",
        "list(set().union(s))",
        "list(dict.fromkeys(s).keys() - {1})",
        "list(CONSTANT)",
        "list(grouped(s)[0])",
        "[(lambda rest: rest.pop())(set(s[k:])) for k in range(26)]",
        "list(''.join(set(s)))",
        "[x for _, x in {(1, x) for x in s}]",
        "[*dict.fromkeys(set(s))]",
        "list(type('Letters', (set,), {})(s))",
    ],
)
def test_a_set_is_iterated_in_sorted_order_with_a_warning(expression):
    result, [warning] = answer(loaded(EXPRESSION.format(expression)))
    assert result == LETTERS
    assert ONE_ORDER in warning


@pytest.mark.parametrize(
    "expression",
    [
        *("sorted(set(s))", "'a' in {*s}", "len(set(s) - CONSTANT)", "set(s) == CONSTANT"),
        *(
            "len([*set(s[:5])])",
            "max(set(s), key=ord)",
            "{y for x in {*s[:4]} if (y := x)}",
        ),
    ],
)
def test_a_use_that_cannot_see_the_order_changes_nothing(expression):
    assert answer(loaded(EXPRESSION.format(expression)))[1] == []


def with_assertion(i, s, h, h_j, rules):
    assert s
    return list(set(s))


def test_a_function_whose_assertions_pytest_has_rewritten():
    variant = roamcheck.variant("mft-pubsub", replace={alg6_bmig.is_closer: with_assertion})
    assert answer(variant)[0] == LETTERS


def test_an_executor_needs_no_source():
    pytest.importorskip("pyspark")
    sent = pickle.dumps(loaded(EXPRESSION.format("list(set(s))")))
    Path("mine.py").unlink()
    linecache.clearcache()
    result, [warning] = answer(unpickled_elsewhere(sent))
    assert result == LETTERS
    assert ONE_ORDER in warning


def test_the_order_of_sends_to_different_nodes_is_no_doubt():
    loaded(FORWARDING)
    result = roamcheck.hunt(protocol="mine.py", brokers="2-8", examples=30, workers=1)
    assert "set-order" not in [warning.code for warning in result.warnings]


def test_a_check_doubts_a_set_whose_order_changes_a_step():
    loaded(FIRST_ONLY)
    options = "check", "publisher-roams", "--protocol=mine.py"
    process = command(*options, "--json=-")
    assert process.returncode == 3
    assert "mine.py:8" in json.loads(process.stdout)["warnings"][0]
    assert command(*options, "--accept=set-order").returncode == 0


def test_a_hunt_does_not_depend_on_the_hash_seed():
    loaded(FIRST_ONLY)
    first, second = (
        subprocess.check_output(
            [sys.executable, "-c", HUNT], env=os.environ | {"PYTHONHASHSEED": seed}, text=True
        )
        for seed in "12"
    )
    assert ONE_ORDER in first
    assert first == second
