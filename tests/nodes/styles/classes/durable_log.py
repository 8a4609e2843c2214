"""A write-ahead log that survives a crash, with cached_property and a context manager."""

from contextlib import contextmanager
from decimal import Decimal
from functools import cached_property
from roamcheck import Network, Node


class Bank(Node):
    durable = ("journal",)

    def __init__(self):
        self.journal = {}
        self.balance = Decimal(0)

    @cached_property
    def limit(self):
        return Decimal("100.00")

    def start(self):
        self.balance = sum(self.journal.values(), Decimal(0))

    @contextmanager
    def transaction(self, key, amount):
        self.journal[key] = amount
        yield
        self.balance += amount

    def receive(self, sender, message):
        key, amount = message
        if key not in self.journal:
            with self.transaction(key, amount):
                assert amount <= self.limit
        self.send(sender, key)


class Till(Node):
    def __init__(self):
        self.unpaid = {"t1": Decimal("1.50"), "t2": Decimal("2.25")}

    def timers(self):
        return {"bank": 5} if self.unpaid else {}

    def timeout(self, name):
        self.send(name, min(self.unpaid.items()))

    def receive(self, sender, key):
        self.unpaid.pop(key, None)


def balanced(bank):
    if bank.balance != sum(bank.journal.values()):
        return f"{bank.balance} is not the journal's sum"
    return True


def paid(bank, till):
    return not till.unpaid and bank.balance == Decimal("3.75")


def model():
    return Network(
        {"bank": Bank(), "till": Till()},
        crashes={"bank": 1},
        early_timeouts=0,
        always=[balanced],
        eventually_always=[paid],
    )
