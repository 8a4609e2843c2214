"""A handler that recurses without end violates `no_exception`."""

import pytest

from roamcheck import Inject, Network, Node, check


class Direct(Node):
    def receive(self, sender, message):
        self.receive(self.name, message)


class Mutual(Node):
    def receive(self, sender, message):
        self.ping()

    def ping(self):
        self.pong()

    def pong(self):
        self.send("a", (1, [2]))
        self.ping()


@pytest.mark.parametrize("kind", [Direct, Mutual])
def test_endless_recursion_is_a_violation(kind):
    result = check(Network({"a": kind()}, moves=[Inject("a", 0)]))
    assert result.exit_code == 1
    assert "RecursionError" in str(result["no_exception"].trace)
