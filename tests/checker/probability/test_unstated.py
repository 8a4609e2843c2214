"""A probability passes its limit only if it does so without the unstated assumptions too."""

import pytest

from roamcheck import Network, Node, probability


class Client(Node):
    def __init__(self):
        self.tries = 0
        self.is_done = False

    def start(self):
        self.timeout("bank")

    def timeout(self, name):
        self.tries += 1
        if self.tries <= 3:
            self.send("bank", "pay")
            self.set_timer("bank")

    def receive(self, sender, message):
        self.is_done = True
        self.cancel_timer("bank")


class Bank(Node):
    durable = ("charges",)

    def __init__(self, is_idempotent):
        self.is_idempotent = is_idempotent
        self.charges = 0

    def receive(self, sender, message):
        self.send(sender, "done")
        self.charges = 1 if self.is_idempotent else self.charges + 1


def once(bank):
    return bank.charges <= 1


def charged(client, bank):
    return bank.charges > 0 or not client.is_done


def paying(is_idempotent, prop=once, **keywords):
    return Network({"client": Client(), "bank": Bank(is_idempotent)}, always=[prop], **keywords)


def test_a_chance_that_needs_a_patient_timer_is_in_doubt():
    result = probability(paying(is_idempotent=False), 0.01)
    assert result[once].max < 0.1
    assert [each.label for each in result.warnings] == ["untried-timeout:once"]
    assert (result.exit_code(0.1), result.exit_code(1)) == (3, 0)


@pytest.mark.parametrize(
    ("is_idempotent", "keywords"), [(True, {}), (False, {"early_timeouts": 0})]
)
def test_a_harmless_or_stated_assumption_leaves_no_doubt(is_idempotent, keywords):
    result = probability(paying(is_idempotent, **keywords), 0.01)
    assert (result.warnings, result.exit_code(0.1)) == ((), 0)


def test_a_handler_that_a_crash_could_cut_short_is_in_doubt():
    result = probability(paying(True, charged, crashes={"bank": 1}), 0.01)
    assert [each.code for each in result.warnings] == ["send-before-save"]
    assert result.exit_code(0.1) == 3
