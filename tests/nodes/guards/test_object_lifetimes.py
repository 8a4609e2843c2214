"""A node is copied for each call, so code that relies on an object's lifetime gets a warning."""

import weakref
from dataclasses import dataclass
from functools import cache

from roamcheck import Inject, Network, Node, check


def warnings_of(node, **options):
    network = Network({"a": node}, moves=[Inject("a", 1)], always=[lambda a: bool(a)], **options)
    return " ".join(check(network).warnings)


def test_cached_method_is_reported_unless_declared_harmless():
    class Log(Node):
        def receive(self, sender, message):
            self.seen = self.size()

        @cache  # noqa: B019
        def size(self):
            return len(vars(self))

    assert "Log.size is cached by the address of a mutable object" in warnings_of(Log())
    assert not warnings_of(Log(), harmless=["Log.size"])


def test_function_of_constants_and_values_may_be_cached():
    class Settings:
        size = 3

    @dataclass(frozen=True, eq=False)
    class Ballot:
        number: int

    settings = Settings()

    @cache
    def owner(settings, ballot):
        return ballot.number % settings.size

    class Voter(Node):
        def receive(self, sender, message):
            self.owner = owner(settings, Ballot(message))

    assert not warnings_of(Voter())


def test_finalizer_is_reported():
    class Lease:
        pass

    class Holder(Node):
        def receive(self, sender, message):
            self.expired = []
            self.lease = Lease()
            weakref.finalize(self.lease, self.expired.append, message)

    assert "weakref.finalize is used at" in warnings_of(Holder())
