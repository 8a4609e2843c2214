"""The failures of docs/findings/others.md are found, and vanish with their causes."""

import copy
import runpy
import shlex
from collections import defaultdict
from types import SimpleNamespace

import pytest
from published_failures import EXAMPLES, FAILURES, find

from roamcheck import IN_RANGE
from support.commands import roamcheck
from support.tables import sample

CHEAP = [(name, "check") for name in ("no-route", "detour", "draft-04", "chord")]
MISSED = [
    ("unknown-number", "check"),
    *((name, "hunt") for name in ("self-entry", "self-entry-cause", "chord")),
]
COSTLY = [
    (name, command)
    for name, failure in FAILURES.items()
    for command in ("check", "hunt")
    if getattr(failure, command) and (name, command) not in CHEAP + MISSED
]


def test_the_page_has_the_options_of_each_check():
    page = (EXAMPLES.parent / "docs" / "findings" / "others.md").read_text(encoding="utf-8")
    for failure in FAILURES.values():
        _, model = failure.model.split("/")
        assert not failure.check or f"| `{model}` | `{failure.check}` |" in page


@pytest.mark.slow
def test_a_hunt_with_a_time_limit_finds_chords_failure():
    assert find(FAILURES["chord"]._replace(hunt="--nodes 3-5 --seconds 30"), "hunt")


@pytest.mark.parametrize(("name", "command"), CHEAP)
def test_cheap_row_is_found(name, command):
    assert find(FAILURES[name], command)


@pytest.mark.slow  # needs over a minute
@pytest.mark.parametrize(("name", "command"), COSTLY)
def test_costly_row_is_found(name, command, monkeypatch):
    monkeypatch.setattr("published_failures.CPU_SECONDS", 600)  # whatever the machine's speed
    assert find(FAILURES[name], command)


@pytest.mark.parametrize(
    ("name", "correction"),
    sample(
        [
            ("no-route", "forwards_all=true"),
            ("reboot", "reading=proved"),
            ("draft-04", "fixed=true"),
            ("draft-11", "fixed=true"),
            ("chord", "failures=false"),
        ],
        rows=1,
    ),
)
def test_the_same_check_passes_without_the_cause(name, correction, tmp_path):
    failure = FAILURES[name]
    model, *options = failure.model.partition(" --set ")[0].split()
    options += [*failure.check.split(), "--set", correction]
    assert roamcheck("check", str(EXAMPLES / model), *options, cwd=tmp_path).returncode == 0


@pytest.mark.slow
def test_init_suggests_hunts_that_find_and_fix_the_loop_of_aodvv2(tmp_path):
    written = roamcheck("init", "--example", "aodvv2", cwd=tmp_path)
    broken, fixed = (shlex.split(line)[1:] for line in written.stdout.splitlines()[1:])
    assert "form a loop" in roamcheck(*broken, cwd=tmp_path).stdout
    assert roamcheck(*fixed, "--seeds", "40", "--strict", cwd=tmp_path).returncode == 0


# a!b: a has a packet for b. a>b: one delivery. a*b: all deliveries. a/b: their link breaks.
SELF_ENTRY_RUN = (
    "0!3 4!3 0!2 0>1 0>3 3>0 4>2 0>3 3>2 2>3 3>2 1>2 0>3 2>3 2>3 3>0 3>0 3>0 0>3 3!1 3>0 3/2 3>0"
    " 0*1 1*0 0!3 0*1 1*0"
)


@pytest.mark.parametrize(("reading", "fails"), [("copy", True), ("proved", False)])
def test_the_missed_loop_exists_and_follows_a_worse_route(reading, fails, monkeypatch):
    """No search finds this run, so plain calls make it."""
    in_range = {"0": {*"13"}, "1": {*"02"}, "2": {*"134"}, "3": {*"02"}, "4": {"2"}}
    queues = defaultdict(list)

    class PlainNode:
        def send(self, to, message):
            self.broadcast(in_range[self.name] if to == IN_RANGE else [to], message)

        def broadcast(self, names, message):
            for name in names:
                queues[self.name, name].append(message)

    monkeypatch.setattr("roamcheck.Node", PlainNode)
    monkeypatch.syspath_prepend(EXAMPLES / "published")
    aodv = SimpleNamespace(**runpy.run_path(str(EXAMPLES / "published" / "aodv3561.py")))
    nodes = {name: type("Named", (aodv.Router,), {"name": name})(reading) for name in in_range}
    got_worse = False
    for one, action, other in SELF_ENTRY_RUN.split():
        before = copy.deepcopy(nodes[other])
        if action == "!":
            nodes[one].receive(None, aodv.Packet(other))
        elif action == "/":
            in_range[one].remove(other)
            in_range[other].remove(one)
            for message in queues.pop((one, other)):
                nodes[one].returned(other, message)
        else:
            for _ in range(1 if action == ">" else len(queues[one, other])):
                nodes[other].receive(one, queues[one, other].pop(0))
        got_worse |= aodv.never_worse(before, nodes[other]) is not True
    has_loop = aodv.loop_free(SimpleNamespace(nodes=nodes)) is not True
    assert "3" in nodes["3"].routes  # the self-entry
    assert (has_loop, got_worse) == (fails, fails)
