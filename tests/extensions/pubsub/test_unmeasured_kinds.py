"""A measurement of delivery refuses moves that it cannot make, with advice that works."""

import pytest

from support.commands import roamcheck

MODEL = """
from roamcheck import pubsub

class Broker(pubsub.Broker):
    def on_publish(self, event):
        self.on_message(None, event)

    def on_message(self, sender, event):
        self.broadcast([b for b in self.neighbours + self.clients if b != sender], event)

class Subscriber(pubsub.Subscriber):
    def on_message(self, event):
        self.deliver(event)

protocol = pubsub.model(Broker, Subscriber, kinds="{}")
"""
SWEEP = "sweep", "mine.py", "--brokers=3", "--loss=10%", "--seeds=1", "--master=none", "--out=d"
OTHERS = {
    "crash-durable": "link-down",
    "crash-volatile+stay": "link-down",
}


@pytest.mark.parametrize(
    ("kinds", "advice"),
    [
        ("link-flap", "link-down"),
        ("join+subscribe+unsubscribe", "client-move"),
        *(pytest.param(*row, marks=pytest.mark.slow) for row in OTHERS.items()),
    ],
)
def test_the_refusal_names_the_models_kinds_and_a_replacement(kinds, advice, tmp_path):
    (tmp_path / "mine.py").write_text(MODEL.format(kinds))
    refused = roamcheck(*SWEEP, cwd=tmp_path)
    assert refused.returncode == 2
    assert kinds in refused.stderr
    assert f"--kinds {advice}" in " ".join(refused.stderr.split())
    assert roamcheck(*SWEEP, "--kinds", advice, cwd=tmp_path).returncode == 0
