"""A class node that cannot be checked soundly is refused, with the cause and its place."""

import pytest

from roamcheck import ModelError
from support.class_nodes import CRASH, Program
from support.commands import roamcheck

TIMEOUT = "\ndef timeout(self, name): pass"
MISUSE = {
    "node.x['z'] is a zlib.Compress, whose state": Program("self.x = {'z': zlib.compressobj()}"),
    "Compress, whose state cannot be read": Program("import zlib; self.x = zlib.compressobj()"),
    "node.x is a weak": Program("self.x = weakref.ref(self)"),
    "node.x is a lock that is still held": Program(
        "self.x = threading.Lock()", "self.x.acquire(False)"
    ),
    "does something else when it runs again": Program(
        "", "self.x = next(IDS)", module="IDS = itertools.count()", options="harmless=['IDS']"
    ),
    "returns a value: change self": Program("", "return self, []"),
    "is a generator or `async def`": Program("", "yield"),
    "message is a node": Program("", "self.send('node', [self])"),
    "a node's method": Program("", "self.send('node', self.receive)"),
    "a generator, or holds one": Program("", "self.send('node', (k for k in 'ab'))"),
    "node.__init__(): send() is for handlers": Program("self.send('node', 1)"),
    "properties cannot use it": Program(invariant="node.send('node', 1)"),
    "node.timers(): send() is for": Program(
        members="def timers(self): self.send('node', 1)" + TIMEOUT
    ),
    "node.timers() changes the node: node.n 0 → 1": Program(
        members="def timers(self): self.n += 1; return []" + TIMEOUT
    ),
    f"node.n …{'a' * 30}0' → …{'a' * 30}1'": Program(
        "self.n = 'a' * 500 + '0'",
        members="def timers(self): self.n = self.n[:-1] + '1'; return []" + TIMEOUT,
    ),
    "node.actions() changes the node": Program(
        members="def actions(self): self.n += 1; return []\ndef act(self, action): pass"
    ),
    "which decides whether it returns LATER": Program(
        "self.x = {1, 2}", "if [*self.x][0] == 1: return LATER"
    ),
    "chooses among no options": Program("", "self.choose([])"),
    "shares durable 'k' with another attribute": Program(
        "self.k = []; self.all = [self.k]", members="durable = ('k',)", moves=CRASH
    ),
    "durable names 'k'": Program(members="durable = ('k',)"),
}


def refusal(program, folder):
    with pytest.raises(ModelError) as raised:
        program.check(folder)
    return str(raised.value)


@pytest.mark.parametrize("message", MISUSE)
def test_misuse_is_refused(message, tmp_path):
    assert message in refusal(MISUSE[message], tmp_path)


def test_constructor_is_guarded(tmp_path):
    assert "node.__init__(): calls socket" in refusal(
        Program("import socket; socket.socketpair()"), tmp_path
    )


def test_refusal_names_the_call_and_exits_with_2(tmp_path):
    target = Program("", "SEEN.add(m)", module="SEEN = set()").write(tmp_path)
    done = roamcheck("check", target)
    assert done.returncode == 2
    assert (
        "node.receive(None, 'a') changes state outside the node: case.SEEN set() → {'a'}"
        in done.stderr
    )
