"""An answer that a Number gives without objection is that of every int which it stands for."""

import copy
import math
import operator
from decimal import Decimal
from fractions import Fraction
from random import Random

import pytest

from roamcheck import ModelError, counter
from roamcheck.nodes.counters.forms import normal_forms
from roamcheck.nodes.counters.ledger import Ledger, Resolution, counting
from roamcheck.nodes.counters.number import number_at

TESTS = [operator.lt, operator.le, operator.eq, operator.ne, operator.gt, operator.ge]
# Of the counters a, b and c, and the constant k.
TERMS = """
a; k; a + k; k + a; a - k; k - a; a + True; -a; +a; ~a; abs(a - k); a - b; abs(a - b) + k; a + b
a + (b - c); (a - b) + (b - c); (a - b) - (c - b); -a - b; k - (a - b); max(a, b) + 1; min(a, k)
a % 2; a % -4; (a - b) % 4; -a & 3; 2 & a; a & -2; a | 1; a & b; a ^ k; a * k; k * a; a // 2; a / 2
a ** 2; pow(a, 2, 3); a << 1; a >> 1; 20 % (a + 9); divmod(a, 3)[0]; bool(a); bool(a - b); int(a)
float(a); a + 0.5; 0.5 - a; k + 0.5; float(k); math.inf; math.nan; Fraction(k, 2); round(a)
round(a, -1); math.floor(a); len(str(a)); len(f'{a:b}'); len('%d' % a); len(range(a)); a.real
a.bit_length(); sum([a, k]); sorted([a, b, c])[1]; copy.deepcopy(a); a < Decimal(k); a == 'a'
"""
NAMES = {"math": math, "copy": copy, "Fraction": Fraction, "Decimal": Decimal}
FUNCTIONS = {
    term: eval(f"lambda a, b, c, k: {term}", NAMES)
    for line in TERMS.strip().splitlines()
    for term in line.split("; ")
}


def drawn(rng):
    """Return a ledger, three ints, and their points in normal form."""
    has = Resolution(rng.randint(1, 4), rng.choice((1, 2, 4)), rng.choice((None, 0, 3)))
    ledger = Ledger(has)
    ints = [rng.randrange(-2, 14) for _ in range(3)]
    return ledger, ints, normal(ints, ledger)


def normal(ints, ledger):
    (form,) = normal_forms([("", 0, n) for n in ints], ledger)
    return [form["", 0, n] for n in ints]


def compared(test, left, right, a, b, c, k):
    return test(FUNCTIONS[left](a, b, c, k), FUNCTIONS[right](b, c, a, k))


def test_each_operation_agrees_with_int():
    rng = Random(0)
    terms = [*FUNCTIONS]
    decided = set()
    for left in terms * 150:
        ledger, ints, points = drawn(rng)
        question = rng.choice(TESTS), left, rng.choice(terms[:21])
        k = rng.randint(-2, 5)
        with counting(ledger):
            answer = ledger.run(compared, *question, *map(number_at, points), k)
        if ledger.is_exact:
            decided.add(left)
            assert answer == compared(*question, *ints, k), (question, ints, k, ledger.has)
    assert decided == {*terms}


def test_the_forms_of_a_successor_include_the_real_one():
    rng = Random(0)
    split = 0
    for _ in range(3000):
        ledger, ints, points = drawn(rng)
        steps = [rng.randint(-2, 2) for _ in ints]
        moved = [("", tier, n + step) for (_, tier, n), step in zip(points, steps, strict=True)]
        ints = [*map(operator.add, ints, steps)]
        if rng.random() < 0.2:  # as after a restart
            moved[0], ints[0] = ("", 0, 1), 1
        forms = [[form[point] for point in moved] for form in normal_forms(moved, ledger)]
        if ledger.is_exact:
            split += len(forms) > 1
            assert normal(ints, ledger) in forms
    assert split > 100


def test_a_counter_is_an_int_outside_a_search():
    assert type(counter(3, of="a")) is int
    with pytest.raises(ModelError, match="use of="):
        counter("a")
