"""A program's randomness, identifiers and clocks need no stub, however it reaches them."""

import os
import random
import time
from datetime import datetime
from itertools import product

import pytest

from roamcheck import ModelError, Network, Program, check, replay
from roamcheck.model.classes.lowering import class_nodes
from roamcheck.nodes.entropy.draws import FRACTIONS, MAX_COMBINATIONS
from roamcheck.nodes.entropy.generators import is_seeded
from roamcheck.nodes.outcomes import HandlerCall
from support.one_program import OneProgram

UNSEEDED = random.Random()
CAPTURED = {"gauss": random.gauss, "random": random.random, "other": UNSEEDED.random}


class Drawing(Program):
    async def main(self):
        self.result = eval(self.source, {**NAMES})

    def __init__(self, source):
        self.source = source


NAMES = {"random": random, "os": os, "UNSEEDED": UNSEEDED, "CAPTURED": CAPTURED}
NAMES |= {name: __import__(name) for name in ("secrets", "string", "uuid")}


def outcomes(source):
    """Return the values that an expression has in the first step, and the assumptions."""
    nodes = class_nodes(Network({"p": Drawing(source)}), merges_dicts=False)
    results = nodes.table.react(nodes.initial_states[0]["p"], HandlerCall("p", "start"))
    return [each.state.peek().result for each in results], " ".join(nodes.guards.notes)


@pytest.mark.parametrize(
    ("source", "values"),
    [
        ("random.randint(1, 6)", {1, 2, 3, 4, 5, 6}),
        ("random.Random().choice('abc')", {*"abc"}),
        ("random.choice(string.digits)", {*"0123456789"}),
        ("secrets.choice([*'abcdefghij'])", {*"abcdefghij"}),
        ("random.choices(string.digits)[0]", {*"0123456789"}),
        ("random.sample(string.digits, 1)[0]", {*"0123456789"}),
        ("int(random.choice(string.digits) + random.choice(string.digits))", {*range(100)}),
        ("int(''.join(random.choices(string.digits, k=2)))", {*range(100)}),
        ("UNSEEDED.randrange(0, 6, 2)", {0, 2, 4}),
        ("secrets.randbelow(3)", {0, 1, 2}),
        ("random.getrandbits(1)", {0, 1}),
        ("random.choices('abcd', [1, 1, 0, 1])[0]", {*"abd"}),
        ("''.join(random.sample('abc', 2))", {"ab", "ac", "ba", "bc", "ca", "cb"}),
        ("(lambda x: random.shuffle(x) or tuple(x))([1, 2])", {(1, 2), (2, 1)}),
        ("random.Random(1).random()", {random.Random(1).random()}),
        ("random.seed(1) or random.gauss()", {random.Random(1).gauss()}),
        ("random.seed(1) or random.seed() or random.randrange(2)", {0, 1}),
        ("random.setstate(random.getstate()) or random.randrange(2)", {0, 1}),
    ],
)
def test_all_values_of_a_small_or_seeded_draw_are_tried(source, values):
    found, assumed = outcomes(source)
    assert ({*found}, assumed) == (values, "")


@pytest.mark.parametrize(
    ("source", "values"),
    [
        ("CAPTURED['random']()", [*FRACTIONS.values()]),
        ("CAPTURED['other']()", [*FRACTIONS.values()]),
        ("random.SystemRandom().uniform(1, 2)", [1, 2, 1.5]),
        ("random.randint(1, 100)", [1, 100, 51]),
        ("round(CAPTURED['gauss'](10, 0.3))", [9, 11, 10]),
        ("random.expovariate(1) > 1", [False, True, False]),
        ("0.3 < random.random() < 0.7", [False, False, True]),
        ("0.3 < random.triangular() < 0.7", [False, False, True]),
        ("random.uniform(-1, 1) != 0", [True, True, True]),
        ("random.choice(range(20))", [0, 19, 10]),
        ("random.choice(string.ascii_lowercase)", [*"aznbcdefghijklmopqrstuvwxy"]),
    ],
)
def test_a_wide_draw_is_an_extreme_or_the_middle(source, values):
    found, assumed = outcomes(source)
    assert found == values
    assert "extremes and the middle" in assumed


def test_middle_values_cost_no_draw_its_extremes():
    found, _ = outcomes("tuple(random.randint(0, 20) for _ in range(5))")
    assert {*product((0, 20), repeat=5)} < {*found}


def test_a_branch_on_a_middle_value_fails_and_replays(tmp_path):
    program = OneProgram("self.result = 0.3 < random.random() < 0.7", "not subject.result")
    program.check(tmp_path)["as_expected"].trace.save(tmp_path / "trace.jsonl")
    assert "about 0.5" in str(replay(tmp_path / "trace.jsonl", program.write(tmp_path)))


@pytest.mark.parametrize(
    "source",
    [
        *("uuid.uuid4()", "os.urandom(4)", "secrets.token_hex()", "random.getrandbits(32)"),
        "''.join(random.choice(string.ascii_letters) for _ in range(8))",
        "random.randrange(2**80)",
        "''.join(random.choices(string.digits, k=8))",
    ],
)
def test_identifiers_are_distinct_and_no_choice(source):
    found, assumed = outcomes(f"len({{{source} for _ in range(20)}})")
    assert found == [20]
    assert "identifiers" in assumed


def test_a_token_whose_characters_come_from_a_helper_stays_distinct():
    pick = "(lambda: random.choice(string.ascii_letters))"
    found, _ = outcomes(f"len({{''.join({pick}() for _ in range(8)) for _ in range(20)}})")
    assert {*found} == {20}


def test_each_round_of_a_loop_that_waits_may_pick_any_peer(tmp_path):
    body = """
        while True:
            assert random.choice("abcdefghij") != "h"
            await asyncio.sleep(1)
    """
    assert OneProgram(body).check(tmp_path)["no_exception"].failed


def test_a_loop_that_rejects_values_ends():
    found, assumed = outcomes("next(n for n in range(99) if random.random() > 0.5)")
    assert 2 < len(found) <= MAX_COMBINATIONS
    assert "too many" in assumed


@pytest.mark.parametrize("seed", [0, 42, "text", 2.5, 2**200, None])
def test_the_state_of_a_generator_tells_whether_it_got_a_fixed_seed(seed):
    assert is_seeded(random.Random(seed)) == (seed in (0, 42, "text"))


def test_the_real_functions_are_back_after_a_step():
    state = random.getstate()
    outcomes("random.seed(1), os.urandom(1)")
    assert random.getstate() == state
    assert 0 < random.random() < FRACTIONS["almost 1"]
    assert time.time.__self__ is time
    assert datetime.now().year > 2024


def test_identifiers_differ_also_after_a_restart(tmp_path):
    body = "self.seen = (*self.seen, uuid.uuid4(), uuid.uuid1(), uuid.uuid7())"
    members = "def __init__(self): self.seen = ()\ndurable = ('seen',)\n"
    expected = "len({*subject.seen}) == len(subject.seen)"
    assert OneProgram(body, expected, members=members, options="crashes=1,").check(tmp_path).ok


def test_functions_that_an_import_has_kept_are_served(tmp_path):
    module = """
        from dataclasses import dataclass, field
        from datetime import UTC, date, datetime
        from functools import partial

        @dataclass
        class Record:
            key: uuid.UUID = field(default_factory=uuid.uuid4)
            salt: bytes = field(default_factory=partial(os.urandom, 8))
            seconds: float = field(default_factory=time.time)
            day: date = field(default_factory=date.today)
            local: datetime = field(default_factory=datetime.now)
            aware: datetime = field(default_factory=partial(datetime.now, tz=UTC))
    """
    body = """
        first = Record()
        await asyncio.sleep(1)
        second = Record()
        assert first.key != second.key and first.salt != second.salt
        assert round(second.seconds - first.seconds) >= 1
        assert (second.local - first.local).seconds >= 1
        assert (str(first.aware)[:19], first.day.year) == ("2024-01-01 12:00:00", 2024)
    """
    program = OneProgram(body, module=module)
    result = program.check(tmp_path)
    assert result.passes_strict


@pytest.mark.parametrize("delay", ["1 + random.random()", "random.expovariate(1)"])
def test_jitter_closes_its_cycle_and_the_verdict_names_its_line(delay, tmp_path):
    program = OneProgram(f"while True: await asyncio.sleep({delay})")
    result = program.check(tmp_path)
    assert result.ok
    assert {each.code for each in result.warnings} == {"partly-tried"}
    assert f"middle of the random number at {program.location(delay)}" in result.warnings[0]


def test_a_draw_in_the_constructor_has_one_value_which_the_verdict_states():
    class Early(Drawing):
        def __init__(self):
            self.source = str(random.randrange(3))

    result = check(Network({"p": Early()}))
    assert result.passes_strict
    assert any("__init__" in note for note in result.warnings)


def test_stubs_and_harmless_calls_keep_their_meaning(tmp_path):
    members = 'stubs = {"os.urandom": lambda node, n: bytes(n), "random.random": lambda node: 0.5}'
    body = """
        assert KEPT(2) == bytes(2) and uuid.uuid4() == uuid.uuid4() and random.random() == 0.5
        while True: random.randbytes(8); await asyncio.sleep(1)
    """
    module = "from functools import partial\nKEPT = partial(os.urandom)"
    options = "harmless=['random.randbytes']"
    assert OneProgram(body, module=module, members=members, options=options).check(tmp_path).ok


def test_the_error_names_a_stub_that_makes_a_step_unrepeatable(tmp_path):
    members = 'stubs = {"os.urandom": lambda node, n: repr(object.__repr__(node)).encode()}'
    with pytest.raises(ModelError, match=r"the stub for 'os\.urandom'"):
        OneProgram("self.result = os.urandom(4)", members=members).check(tmp_path)


@pytest.mark.parametrize("use", ["", "RNG.random()"])
def test_a_generator_of_a_module_is_unseeded_until_the_program_seeds_it(use, tmp_path):
    body = """
        if self.choose([True, False]):
            RNG.seed(1)
            assert RNG.random() == random.Random(1).random()
        else:
            assert RNG.random() != random.Random(1).random()
    """
    assert OneProgram(body, module=f"RNG = random.Random()\n{use}").check(tmp_path).ok


def test_a_captured_conversion_reads_the_clock_of_the_program(tmp_path):
    module = "from functools import partial\nYEAR = partial(time.strftime, '%Y')"
    assert OneProgram("assert YEAR() == '2024'", module=module).check(tmp_path).ok


def test_a_seed_from_the_clock_counts_as_none(tmp_path):
    body = "random.seed(time.time()); assert random.randint(1, 1000) != 777"
    assert OneProgram(body).check(tmp_path)["no_exception"].failed


def test_the_choices_of_the_audit_are_no_draws_of_the_program(tmp_path):
    assert "draw" not in str(OneProgram("await asyncio.sleep(1)").check(tmp_path))
