"""The native parts of the guards see what the Python code sees."""

from collections import OrderedDict, deque
from types import CellType

import pytest

from roamcheck import native
from roamcheck.nodes.guards.functions import has_only_serials
from roamcheck.nodes.guards.watches import AttributeWatch, GlobalsWatch, touched, watches_for
from roamcheck.nodes.values.identity import SERIAL

pytestmark = pytest.mark.skipif(not native.is_built(), reason="needs the extension")


@pytest.mark.parametrize(
    "encoding", ["", "a", "A\0001\1", "é\0001\1(\0002\1)", "\0001\1\0003\1", "\0003", "\1\0\1"]
)
def test_the_same_serials_are_found(encoding):
    known = {"\0001\1", "\0002\1"}
    assert has_only_serials(encoding, known) == known.issuperset(SERIAL.findall(encoding))


class Disguised(list):
    def __iter__(self):
        return iter([1, 2])


def all_watches(scope):
    globals_watch = GlobalsWatch(scope["module"])
    globals_watch.add("bound")
    globals_watch.add("unbound")
    data = [watch for name in scope["data"] for watch in watches_for(name, scope[name])]
    return [*data, globals_watch, AttributeWatch("kind", scope["kind"], vars)]


@pytest.mark.parametrize(
    ("change", "count"),
    [
        ("pass", 0),
        ("items.append(3); items.pop()", 0),
        ("module['other'] = 1", 0),
        *(
            (change, 1)
            for change in (
                *("items.append(3)", "items.pop()", "items.reverse()", "items[0] = True"),
                *("table['c'] = 3", "del table['b']", "table['b'] = 2.0"),
                *("table['a'] = table.pop('a')", "table['c'] = table.pop('b')"),
                *("members.add(3)", "members.clear()", "queue.rotate()", "disguised.pop()"),
                *("ordered.move_to_end('a')", "kind.n = 1", "kind.m = 0", "del kind.n"),
                *("module['bound'] = 1", "module['unbound'] = None", "del module['bound']"),
                *("record.n = 1", "record.__dict__ = {'m': 0}", "del record.n"),
                *("cell.cell_contents = True", "del cell.cell_contents", "empty.cell_contents = 1"),
                *("slotted.n = 1", "slotted.m = 0", "del slotted.n"),
                *("hidden.a7 = True", "hidden.b = 0", "del hidden.a7"),
            )
        ),
    ],
)
def test_the_same_watches_are_touched(change, count):
    kind = type("Kind", (), {"n": 0})
    record = kind()
    record.n = 0
    slotted = type("Slotted", (), {"__slots__": ("n", "m")})()
    slotted.n = 0
    hidden = type("Hidden", (), {"__dict__": property(lambda _: {})})()
    for n in range(50):
        setattr(hidden, f"a{n}", 1)
    data = {
        "hidden": hidden,
        "cell": CellType(1),
        "empty": CellType(),
        "slotted": slotted,
        "items": [1, 2],
        "table": {"a": 1, "b": 2},
        "members": {1, 2},
        "queue": deque([1, 2]),
        "disguised": Disguised([1, 2]),
        "ordered": OrderedDict(a=1, b=2),
        "record": record,
    }
    scope = {**data, "data": data, "kind": kind, "module": {"bound": 0}}
    watches = all_watches(scope)
    exec(change, scope)
    assert touched(watches) == [watch for watch in watches if not watch.is_untouched()]
    assert len(touched(watches)) == count
