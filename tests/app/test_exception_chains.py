"""A trace shows the exceptions that led to a failure, by Python's rules."""

import asyncio
import logging.config

import pytest

from roamcheck import Inject, Network, Node, Program, check


class Router(Node):
    def receive(self, sender, style):
        try:
            {}["port"]
        except KeyError as error:
            failure = RuntimeError("cannot forward")
            if style == "context":
                raise failure  # noqa: B904
            if style == "cycle":
                error.__cause__ = failure
            cause = None if style == "none" else error
            for attempt in range(50 if style == "long" else 0):
                cause, earlier = OSError(attempt), cause
                cause.__cause__ = earlier
            if style != "unrelated":
                raise failure from cause
        raise failure


class Service(Program):
    async def main(self):
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self.configure())

    async def configure(self):
        logging.config.DictConfigurator({}).configure_formatter({"()": "no.such.thing"})


@pytest.mark.parametrize(
    ("style", "relation"),
    [
        *((style, "caused by") for style in ("cause", "cycle", "long")),
        ("context", "while handling"),
        ("none", None),
        ("unrelated", None),
    ],
)
def test_chain_of_a_handler(style, relation):
    try:
        raise LookupError("of the caller")
    except LookupError:
        result = check(Network({"a": Router()}, moves=[Inject("a", style)]))
        text = str(result.traces["no_exception"])
    assert "of the caller" not in text
    assert text.count("KeyError") == text.count(f"{relation} KeyError: 'port'") == bool(relation)
    assert ('{}["port"]' in text) == bool(relation)
    assert len(text.splitlines()) < 15


def test_chain_in_a_library_of_a_program():
    trace = check(Network({"a": Service()}), deviations=0).traces["no_exception"]
    assert "caused by ModuleNotFoundError" in str(trace)
