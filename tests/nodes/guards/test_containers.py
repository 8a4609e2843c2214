"""The guards see through unpacking comprehensions, `frozendict`, t-strings and sentinels."""

from functools import partial

import pytest

from roamcheck import ModelError
from roamcheck.nodes.analysis.reasons import reasons_against
from support.class_nodes import Program, is_violated

SETS = "sets = [{'x', m}]\n"


def codes(result):
    return [each.code for each in result.warnings]


@pytest.mark.parametrize(
    "use",
    [
        "[*s for s in sets][0]",
        "[*{**dict.fromkeys(s) for s in sets}][0]",
        "[*[*s for s in [sets]][0]][0]",
        "{**d for d in [{1: sets[0]}]}[1].pop()",
        "[*frozendict.fromkeys(sets[0])][0]",
        "[*frozendict(a=sets[0])['a']][0]",
        "str(t'{sets[0]}'.values)",
    ],
)
def test_a_set_in_a_container_is_explored(use, tmp_path):
    receive = f"{SETS}self.x = {use}"
    result = Program(receive=receive).check(tmp_path)
    ordered = Program(receive=receive.replace("{'x', m}", "['x', m]")).check(tmp_path)
    assert (codes(result), result.stats.states > ordered.stats.states) == ([], True)


@pytest.mark.parametrize("first", "ax")
@pytest.mark.parametrize(
    "use",
    [
        "next(*s for s in [{'a', 'x'}])",
        "[*s for s in [self.s]][0]",
        "[*p for p in {('a',), ('x',)}][0]",
        "{**d for d in {frozendict(k='a'), frozendict(k='x')}}['k']",
        "tuple({'a', 'x'})[0]",
        "''.join({'a', 'x'})[0]",
        "(lambda *members: members[0])(*{'a', 'x'})",
    ],
)
def test_every_order_is_explored(use, first, tmp_path):
    model = Program("self.s = {'a', 'x'}", f"assert {use} == {first!r}")
    assert is_violated(model.check(tmp_path))


@pytest.mark.parametrize(
    "receive",
    [
        "self.x = {*s for s in sets}",
        "self.x = sorted(*s for s in sets)",
        "self.x = len([*s for s in sets])",
        "self.x = {**d for d in [{m: 1}]}",
        "self.x = tuple(sets[0])",
        "self.x = len(frozendict(a=sets[0])['a'])",
        "self.x = TABLE[m]; assert NOTHING",
        "print(t'{sets} {os.getpid()}')",
        "pid = os.getpid(); print(t'{pid}')",
    ],
)
def test_harmless_code_gets_no_warning(receive, tmp_path):
    module = (
        "TABLE = frozendict({**d for d in [{'a': 1}, {'b': 2}]})\nNOTHING = sentinel('NOTHING')"
    )
    result = Program(receive=SETS + receive, module=module).check(tmp_path)
    assert result.ok
    assert not result.warnings


def test_a_property_merges_dicts_in_each_order_of_a_set(tmp_path):
    invariant = "node.n < 3 and {**d for d in {frozendict(k='a'), frozendict(k='x')}}['k'] == 'a'"
    assert is_violated(Program(invariant=invariant).check(tmp_path))


@pytest.mark.parametrize(
    ("value", "change"),
    [
        ("frozendict(a=[])", "G['a'].append(m)"),
        ("frozendict(a=Box())", "G['a'].x = Box"),
        ("frozendict(a=[Box])", "G['a'][0] = int"),
        ("t'{[Box]}'", "G.values[0][0] = int"),
    ],
)
def test_a_change_inside_an_immutable_global_is_refused(value, change, tmp_path):
    with pytest.raises(ModelError, match="outside the node"):
        Program(receive=change, module=f"class Box: pass\nG = {value}").check(tmp_path)


@pytest.mark.parametrize(
    ("value", "varies"),
    [
        ("[*s for s in [{'a', 'b'}]]", True),
        ("[*s for s in [[uuid.uuid4().hex]]]", True),
        ("{**d for d in [{'a': uuid.uuid4().hex}]}['a']", True),
        ("[*{**d for d in [dict.fromkeys({'a', 'b'})]}]", True),
        ("[*frozendict.fromkeys({'a', 'b'})]", True),
        ("frozendict(a=uuid.uuid4().hex, b=1)['a']", True),
        ("t'{uuid.uuid4().hex}'.values", True),
        ("frozendict(a=uuid.uuid4().hex, b=1)['b']", False),
        ("sorted(*s for s in [{'a', 'b'}])", False),
        ("sorted({*s for s in [{'a', 'b'}]})", False),
    ],
)
def test_values_from_import_time_are_followed(value, varies, tmp_path):
    result = Program(receive="self.x = str(G)", module=f"G = {value}").check(tmp_path)
    assert codes(result) == (["import-time-value"] if varies else [])


def all_are_set(rows):
    return all(*row for row in rows)


def test_a_false_member_of_an_unpacked_row_is_the_reason():
    [reason] = reasons_against(partial(all_are_set, [[1], [1, 0]]))
    assert reason.elements == (("row", [1, 0]), ("key", 1))
