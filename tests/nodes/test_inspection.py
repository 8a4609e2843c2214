"""The checker looks at the user's objects without running their hooks."""

import inspect
import threading
from collections import OrderedDict
from functools import cache, wraps

import pytest

from roamcheck.nodes.support.inspection import (
    contents_of,
    is_a,
    own_dict,
    stored_attribute,
    unwrapped,
)
from roamcheck.nodes.values.identity import attributes
from support.commands import roamcheck
from support.endings import flat

# No handler or property runs a hook. Each raises what no `except Exception` would hide.
MODEL = """
import asyncio, dataclasses, sqlite3
from roamcheck import Network, Node, Program

class HookRan(BaseException): pass
def hook(*arguments): raise HookRan

class Lazy:
    __slots__ = ("missing",)
    __getattr__ = hook
class Guarded:
    __getattribute__ = hook
    def __call__(self): pass
class Proxy:
    __class__ = property(hook)
class Meta(type):
    __getattr__ = hook
class Column:
    __get__ = hook
class Row(metaclass=Meta):
    _fields = Column()
class Table(dict):
    __iter__ = __len__ = __getitem__ = __getattr__ = items = values = hook
class Rows(list):
    __iter__ = __len__ = hook

def make(): return [Lazy(), Guarded(), Proxy(), Row(), Table(a=[1]), Rows([[1]])]
A, B, C, D, E, F = EVERY = make()
def use(): return A, B, C, D, E, F, EVERY, B(), Row(), sorted({1, len(EVERY)})

class App(Program):
    overlaps = count = 0
    a, b, c, d, e, f = make()
    def __init__(self, given): self.given = given
    async def main(self):
        use()
        B.changed = C.changed = D.changed = 1
        a, b, c, d, e, f = self.own = make()
        b.loop = c.loop = e["loop"] = asyncio.get_running_loop()
        await asyncio.to_thread(lambda: (a, b, c, sqlite3.connect("a.db").close())[-1])
        self.count = 1
        await asyncio.Event().wait()

class Peer(Node):
    count = 0
    a, b, c, d, e, f = make()
    def __init__(self, given): self.given, self.own = given, make()
    def start(self):
        use()
        self.send("b" if self.name == "a" else "a", make())
    def receive(self, sender, message):
        self.count, self.last = self.count + 1, message

@dataclasses.dataclass(frozen=True)
class Frozen:
    count: int = 0
    def start(self): return Frozen(len(use())), []

def right(a): return bool(use())
def wrong(a): return a.count == 0

def network(nodes, **faults): return Network(nodes, always=[right, wrong], **faults)
def program(): return network({"a": App(make())}, crashes=1, atomic_handlers=False)
def classes(): return network({n: Peer(make()) for n in "ab"}, crashes=1, atomic_handlers=False)
def frozen(): return network({"a": Frozen()})
"""


@pytest.mark.parametrize("name", ["program", "classes", "frozen"])
def test_a_check_runs_no_hook(name, tmp_path):
    (tmp_path / "hooks.py").write_text(MODEL)
    done = roamcheck("check", f"hooks.py:{name}", "--accept=blind-property", cwd=tmp_path)
    assert done.returncode == 1, done.stderr
    assert flat(done.stdout).startswith("holds right violated wrong in")
    assert "HookRan" not in done.stdout + done.stderr


def hook(*_):
    pytest.fail("a hook ran")


class Hostile:
    __slots__ = ("__dict__", "set", "unset")
    __getattr__ = __getattribute__ = hook
    __class__ = computed = property(hook)


def test_only_stored_attributes_are_read():
    value = Hostile()
    value.set, value.extra = 1, 2
    assert attributes(value) == {"set": 1, "extra": 2}
    assert [stored_attribute(value, name) for name in ("set", "extra", "unset")] == [1, 2, None]
    assert stored_attribute(value, "computed") is Hostile.computed
    assert not is_a(value, int)


@pytest.mark.parametrize("base", [object, threading.local])
def test_the_real_dict_is_found_behind_a_hook(base):
    hooks = {"__dict__": property(hook), "__getattribute__": hook}
    value = type("Proxy", (base,), {"__getattribute__": hook} if base is not object else hooks)()
    value.target = 1
    assert own_dict(value) == {"target": 1}


def test_an_ordered_dict_keeps_its_own_order():
    table = OrderedDict(a=1, b=2)
    table.move_to_end("a")
    assert contents_of(table) == [("b", 2), ("a", 1)]


def test_decorators_are_removed():
    decorated = cache(wraps(hook)(lambda: None))
    assert unwrapped(decorated) is inspect.unwrap(decorated) is hook
