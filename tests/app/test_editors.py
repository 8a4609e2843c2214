"""What is declared for type checkers agrees with what happens at run time."""

from inspect import signature

import pytest

from roamcheck import Node, pubsub
from roamcheck.app import keywords
from roamcheck.checker.questions.entries import Entry
from roamcheck.checker.questions.question import PYTHON
from roamcheck.nodes.handlers import HANDLERS
from roamcheck.nodes.typed_handlers import Handlers


@pytest.mark.parametrize("verb", ["check", "hunt", "sweep"])
def test_the_declared_keywords_are_those_that_a_function_takes(verb):
    declared = getattr(keywords, f"{verb.title()}Keywords")
    assert declared.__optional_keys__ == Entry(verb, PYTHON).options().keys()


def test_handlers_are_declared_only_for_type_checkers():
    # Only frozen nodes have `restart`, and `sent` is declared without a signature.
    for name in HANDLERS.keys() - {"restart", "sent"}:
        assert ", ".join(signature(getattr(Handlers(), name)).parameters) == HANDLERS[name]
    assert not any(hasattr(Node, name) for name in HANDLERS)


def test_the_hooks_of_pubsub_take_keywords():
    assert pubsub.Broker.on_migrate(None, old="a", new="b") is None
    assert pubsub.Subscriber.on_message(None, message="a") is None
