"""Code that never ran, or whose failure was swallowed, must not pass at any entrance."""

import os
import subprocess
import sys
from functools import partial, wraps
from textwrap import dedent

import pytest

import roamcheck as api
from roamcheck import Inject, LinkDown, ModelError, Network, Node
from support.commands import roamcheck

HUNT = ("hunt", "--seeds=3", "--workers=1")
SWEEP = ("sweep", "--seeds=3", "--master=none", "--out=rows")
ENTRANCES = pytest.mark.parametrize("words", [("check",), HUNT, SWEEP], ids=lambda words: words[0])


def run(folder, model, verb, *options):
    (folder / "model.py").write_text(dedent(model))
    done = roamcheck(verb, "model.py", *options, cwd=folder)
    return done.returncode, " ".join((done.stdout + done.stderr).split())


# ---- python -O -----------------------------------------------------------------------------------

OVERDRAWN = """
    from roamcheck import Inject, Network, Node

    class Account(Node):
        def receive(self, sender, amount):
            assert amount < 5

    def bank():
        return Network({"account": Account()}, moves=[Inject("account", 9)])
"""
ASSERTING_VARIANT = """
    from roamcheck import variant
    from roamcheck.spec.messages import Pub

    def on_pub(i, z, message, rules):
        assert False
        return i, ()

    mine = variant("mft-pubsub", handlers={Pub: on_pub})
"""


def optimized(folder, model, *words, level="1"):
    (folder / "model.py").write_text(dedent(model))
    return subprocess.run(
        [sys.executable, "-m", "roamcheck", *words],
        cwd=folder,
        env=os.environ | {"PYTHONOPTIMIZE": level},
        capture_output=True,
        text=True,
    )


@pytest.mark.parametrize(
    ("model", "level", "words"),
    [
        (OVERDRAWN, "1", ("check", "model.py")),
        (OVERDRAWN, "2", ("check", "model.py")),
        (OVERDRAWN, "1", (*HUNT, "model.py")),
        (OVERDRAWN, "1", (*SWEEP, "model.py")),
        (ASSERTING_VARIANT, "1", ("check", "client-then-broker", "--protocol=model.py")),
        (ASSERTING_VARIANT, "1", (*HUNT, "--protocol=model.py")),
    ],
    ids=["check", "-OO", "hunt", "sweep", "variant", "hunt of a variant"],
)
def test_an_optimizing_python_refuses_the_users_code(tmp_path, model, level, words):
    done = optimized(tmp_path, model, *words, level=level)
    assert done.returncode == 2, done.stdout + done.stderr
    assert "PYTHONOPTIMIZE" in done.stderr


def test_an_optimizing_python_checks_a_bundled_protocol(tmp_path):
    assert optimized(tmp_path, "", "check", "client-then-broker").returncode == 1


# ---- assertions in conditions --------------------------------------------------------------------


class Desk(Node):
    def __init__(self):
        self.open = []

    def receive(self, sender, ticket):
        self.open.append(ticket)

    def newest(self):
        assert len(self.open) <= 1
        return self.open[-1] if self.open else None


def office(**properties):
    moves = [[Inject("desk", "a"), Inject("desk", "b")]]
    return Network({"desk": Desk()}, moves=moves, **properties)


def served(desk):
    return "b" not in desk.open


def asks_the_desk(desk):
    return desk.newest() == "b"


def asserts_and_asks(desk):
    assert desk.newest() == "b"


def asserts(desk, ticket="b"):
    assert ticket in desk.open


@wraps(asserts)
def decorated(desk):
    return asserts(desk)


@pytest.mark.parametrize("search", [api.check, partial(api.hunt, examples=3, workers=1)])
@pytest.mark.parametrize("condition", [asks_the_desk, asserts_and_asks])
def test_an_assertion_that_fails_below_a_condition_is_an_error(search, condition):
    for properties in ({"leads_to": [(condition, served)]}, {"sometimes": [condition]}):
        with pytest.raises(ModelError, match="AssertionError"):
            search(office(**properties))


@pytest.mark.parametrize("trigger", [asserts, decorated, partial(asserts, ticket="b")])
def test_a_triggers_own_assertion_means_false(trigger):
    (verdict,) = api.check(office(leads_to=[(trigger, served)])).properties.values()
    assert verdict.status == "violated"


# ---- bodies that never run -----------------------------------------------------------------------

TILL = """
    from dataclasses import dataclass, replace
    from roamcheck import Inject, Network, Node, Program

    async def verify(total):
        assert total < 5

    class Till(Node):
        total = 0

        def receive(self, sender, amount):
            self.total += amount
            {in_handler}

    def sound(till):
        {in_property}
        return till.total >= 0

    def shop():
        return Network({{"till": Till()}}, moves=[Inject("till", 9)], always=[sound])
"""
FORGETFUL_PROGRAM = """
    import asyncio
    from roamcheck import Network, Program

    class Clerk(Program):
        async def main(self):
            await asyncio.sleep(1)
            {wait}asyncio.sleep(1)

    def office():
        return Network({{"clerk": Clerk()}})
"""
FORGETFUL_VARIANT = """
    from roamcheck import variant
    from roamcheck.spec.messages import Pub
    from roamcheck.spec.algorithms.alg1_mobile_clients import on_pub as printed

    async def verify(i):
        assert False

    def on_pub(i, z, message, rules):
        verify(i)
        return printed(i, z, message, rules)

    mine = variant("mft-pubsub", handlers={Pub: on_pub})
"""


@ENTRANCES
@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize(
    "model",
    [
        TILL.format(in_handler="verify(self.total)", in_property=""),
        TILL.format(in_handler="", in_property="verify(till.total)"),
        TILL.format(in_handler="", in_property="ok = verify(till.total); assert ok"),
        FORGETFUL_PROGRAM.format(wait=""),
    ],
    ids=["handler", "property", "local variable", "program"],
)
def test_a_coroutine_that_is_never_awaited_is_a_doubt(tmp_path, model, words):
    code, text = run(tmp_path, model, *words)
    assert (code, "discarded-result" in text) == (3, True), text


@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("words", [("check", "client-then-broker"), (*HUNT, "--brokers=2")])
def test_a_variant_that_never_awaits_is_a_doubt(tmp_path, words):
    (tmp_path / "mine.py").write_text(dedent(FORGETFUL_VARIANT))
    done = roamcheck(*words, "--protocol=mine.py", "--property=no-duplicate", cwd=tmp_path)
    assert (done.returncode, "discarded-result" in done.stdout) == (3, True), done.stderr


@ENTRANCES
@pytest.mark.parametrize(
    "model",
    [
        TILL.format(in_handler="verify(self.total).close()", in_property=""),
        FORGETFUL_PROGRAM.format(wait="await "),
    ],
    ids=["closed", "awaited"],
)
def test_a_coroutine_that_is_dealt_with_passes(tmp_path, model, words):
    code, text = run(tmp_path, model, *words)
    assert code == 0, text


@pytest.mark.parametrize("words", [("check",), HUNT], ids=lambda words: words[0])
def test_a_generator_that_a_property_drops_is_a_doubt(tmp_path, words):
    model = TILL.format(in_handler="", in_property="verify(till.total)")
    model = model.replace("async def", "def").replace("total < 5", "total < 5; yield")
    code, text = run(tmp_path, model, *words)
    assert (code, "property-result" in text) == (3, True), text


# ---- models in which nothing happens -------------------------------------------------------------

SILENT = """
    from roamcheck import LinkDown, LinkUp, Network, Node

    class Peer(Node):
        heard = 0

        def receive(self, sender, message):
            self.heard += 1

    def fits(peer: Peer):
        return peer.heard <= 1

    def model(graph={{"a": ["b"], "b": ["a"]}}):
        return Network({{name: Peer() for name in graph}}, graph, always=[fits], {moves})
"""
WAITING = """
    import asyncio
    from roamcheck import Network, Program

    class Shy(Program):
        async def main(self):
            await asyncio.Event().wait()

    def model():
        return Network({"a": Shy(), "b": Shy()})
"""


@pytest.mark.parametrize(
    ("model", "words"),
    [
        *(
            (SILENT.format(moves=moves), words)
            for moves in ("", "may=[LinkDown, LinkUp], transport='link'")
            for words in (("check",), ("check", "--nodes=2"), HUNT, SWEEP)
        ),
        *((WAITING, words) for words in (("check",), ("check", "--deviations=1"), HUNT)),
    ],
    ids=lambda value: "" if isinstance(value, str) else " ".join(value),
)
def test_a_model_in_which_nothing_happens_is_a_doubt(tmp_path, model, words):
    code, text = run(tmp_path, model, *words)
    assert (code, "idle-network" in text) == (3, True), text


@pytest.mark.parametrize("words", [("check",), ("check", "--deviations=1"), HUNT], ids=" ".join)
def test_a_lone_program_may_do_everything_at_its_start(tmp_path, words):
    code, text = run(tmp_path, WAITING.replace(', "b": Shy()', ""), *words)
    assert code == 0, text


def test_a_node_that_only_watches_its_links_is_not_idle():
    class Watcher(Node):
        is_cut = False

        def receive(self, sender, message):
            pass

        def link_down(self, peer):
            self.is_cut = True

    assert api.check(Network({"a": Watcher(), "b": Watcher()}, moves=[LinkDown("a", "b")])).ok


@ENTRANCES
def test_a_pass_without_a_property_says_what_it_has_looked_for(tmp_path, words):
    code, text = run(tmp_path, OVERDRAWN.replace("9", "1"), *words)
    assert (code, "only for exceptions" in text) == (0, True), text
