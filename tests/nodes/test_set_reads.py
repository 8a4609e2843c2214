"""Wherever a set is read, a model fails if and only if real processes get different results."""

import itertools

import pytest

import roamcheck
from roamcheck import ModelError
from support.set_forms import FORMS, LARGE_FORMS, PRELUDE, function, real_results
from support.tables import sample

HEAD = """
import asyncio
from roamcheck import Change, Inject, LinkDown, Network, Node, Program
def result(s=frozenset("xyz")): return repr(compute(s))
def usual(a): return a.result in (None, USUAL)
def network(): return Network(dict(a=A(), b=B()), links=[("a", "b")], **KEYWORDS)
KEYWORDS = dict(moves=[Inject("a", 0)], always=[usual])
class B(Node):
    def receive(self, sender, message): pass
"""
CLASS_NODE = """
class A(Node):
    result = None
    def __init__(self): self.members = frozenset("xyz")
    def receive(self, sender, message): pass
"""
FROZEN_NODE = """
@dataclass(frozen=True)
class A:
    result: Any = None
    def receive(self, sender, message): return self
"""
HANDLER = CLASS_NODE + "    def receive(self, _, message): self.result = result(self.members)\n"
IN_PROPERTY = "KEYWORDS['always'] = [lambda a: a.result is None and result() == USUAL]\n"
PROGRAM = """
class A(Program):
    result = None
    async def main(self):
        await asyncio.sleep(1)
        self.result = result()
        await asyncio.Event().wait()
KEYWORDS |= dict(moves=[], transport="tcp")
"""
BESIDE_PROGRAM = """
class B(Program):
    async def main(self): await asyncio.Event().wait()
KEYWORDS |= dict(transport="tcp")
"""
PLACES = {
    "handler": HANDLER,
    "frozen handler": FROZEN_NODE
    + "    def receive(self, sender, message): return replace(self, result=result())\n",
    "constructor": CLASS_NODE + "    def __init__(self): self.result = result()\n",
    "link handler": CLASS_NODE
    + "    def link_down(self, other): self.result = result()\n"
    + "KEYWORDS['moves'] = [LinkDown('a', 'b')]\n",
    "actions": CLASS_NODE
    + "    def actions(self): return [] if self.result else [result()]\n"
    + "    def act(self, action): self.result = action\n",
    "property": CLASS_NODE + IN_PROPERTY,
    "property of a frozen node": FROZEN_NODE + IN_PROPERTY,
    "program": PROGRAM,
    "property of a program": PROGRAM.replace("result()", "None") + IN_PROPERTY,
    "handler beside a program": HANDLER + BESIDE_PROGRAM,
}
ONE_RESULT = {
    "move": FROZEN_NODE
    + "def move(a): return Change(tells=[('b', result())])\nKEYWORDS['moves'] = [move]\n",
    "timers": CLASS_NODE
    + "    def timers(self): return [] if self.result else [result()]\n"
    + "    def timeout(self, name): self.result = USUAL\n",
    "frozen timers": FROZEN_NODE
    + "    def timers(self): return [] if self.result else [result()]\n"
    + "    def timeout(self, name): return replace(self, result=USUAL)\n",
}
ENTRANCES = {
    "check": roamcheck.check,
    "hunt": lambda path: roamcheck.hunt(path, examples=40, workers=1, first=True),
}
# Three kinds of read, and a correct idiom. CI runs these in every place.
BASIC_FORMS = [
    "return next(iter(s))",
    "return (0, *set(s))",
    "return pickle.loads(PICKLED).pop()",
    "todo, seen = set(s), []\nwhile todo: seen.append(todo.pop())\nreturn sorted(seen)",
]
serials = itertools.count()


@pytest.fixture
def write(tmp_path):
    def write_model(place, form):
        usual = f"USUAL = {real_results()[form][0]!r}\n"
        path = tmp_path / f"reads{next(serials)}.py"
        path.write_text(PRELUDE + function(form) + usual + HEAD + place)
        return path

    return write_model


def assert_true_verdict(form, result):
    is_buggy = len(real_results()[form]) > 1
    assert result.exit_code == (1 if is_buggy else 0), str(result)


@pytest.mark.parametrize("form", FORMS)
def test_every_form_in_a_handler(form, write):
    assert_true_verdict(form, roamcheck.check(write(HANDLER, form)))


@pytest.mark.parametrize("form", BASIC_FORMS)
@pytest.mark.parametrize("place", PLACES)
@pytest.mark.parametrize("entrance", ENTRANCES)
def test_every_place(entrance, place, form, write):
    assert_true_verdict(form, ENTRANCES[entrance](write(PLACES[place], form)))


@pytest.mark.parametrize("form", LARGE_FORMS)
@pytest.mark.parametrize("place", ["handler", "frozen handler", "property"])
def test_a_set_of_up_to_six_members_is_no_doubt(place, form, write):
    assert_true_verdict(form, roamcheck.check(write(PLACES[place], form)))


@pytest.mark.parametrize("form", [form for form in FORMS if "cached_" in form])
@pytest.mark.parametrize("place", ["frozen handler", "actions", "property"])
@pytest.mark.parametrize("entrance", ENTRANCES)
def test_a_cache_hides_no_order(entrance, place, form, write):
    assert_true_verdict(form, ENTRANCES[entrance](write(PLACES[place], form)))


@pytest.mark.parametrize("form", sample(FORMS, rows=20))
@pytest.mark.parametrize("place", PLACES)
@pytest.mark.parametrize("entrance", ENTRANCES)
def test_every_form_in_every_place(entrance, place, form, write):
    assert_true_verdict(form, ENTRANCES[entrance](write(PLACES[place], form)))


@pytest.mark.parametrize("form", BASIC_FORMS)
@pytest.mark.parametrize("place", ONE_RESULT)
@pytest.mark.parametrize("entrance", ENTRANCES)
def test_code_with_one_result_is_refused_only_if_it_has_several(entrance, place, form, write):
    path = write(ONE_RESULT[place], form)
    if len(real_results()[form]) == 1:
        assert ENTRANCES[entrance](path).ok
    else:
        with pytest.raises(ModelError, match="depends on the iteration order of a set"):
            ENTRANCES[entrance](path)
