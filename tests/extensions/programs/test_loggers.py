"""A program that can learn the settings of its loggers has its own, as a part of its state."""

import asyncio
import logging
import sys

import pytest

from roamcheck import Crash, Network, Program, check, replay
from support.tables import sample

LOG = logging.getLogger("test_loggers")
SEARCHES = pytest.mark.parametrize("search", [{}, {"deviations": 1}], ids=["all", "deviations"])


@pytest.fixture(autouse=True)
def quiet_logger():
    LOG.setLevel(logging.WARNING)
    yield
    assert (LOG.level, LOG.handlers, LOG.filters) == (logging.WARNING, [], [])
    assert (LOG.disabled, LOG.propagate, logging.root.manager.disable) == (False, True, 0)


class Deciding(Program):
    """Its two paths differ only in a setting, until it reads that."""

    is_wrong = False

    def __init__(self, change, is_changed, wrong_if):
        self.change = change
        self.is_changed = is_changed
        self.wrong_if = wrong_if

    async def main(self):
        await asyncio.sleep(1)
        if self.choose([False, True]):
            self.change()
        await asyncio.sleep(1)
        await asyncio.sleep(1)
        self.is_wrong = self.is_changed() == self.wrong_if


def is_right(node):
    return not node.is_wrong


SETTINGS = {
    "level": (lambda: LOG.setLevel(logging.DEBUG), lambda: LOG.isEnabledFor(logging.DEBUG)),
    "disabled": (lambda: setattr(LOG, "disabled", True), lambda: LOG.disabled),
    "propagate": (lambda: setattr(LOG, "propagate", False), lambda: not LOG.propagate),
    "handlers": (lambda: LOG.addHandler(logging.StreamHandler()), lambda: bool(LOG.handlers)),
    "filters": (lambda: LOG.addFilter(logging.Filter("x")), lambda: bool(LOG.filters)),
    "disable": (lambda: logging.disable(), lambda: not LOG.isEnabledFor(logging.ERROR)),
    "new logger": (
        lambda: logging.getLogger("test_loggers.new").setLevel(1),
        lambda: logging.getLogger("test_loggers.new").level == 1,
    ),
}


@pytest.mark.parametrize("setting", SETTINGS)
def test_a_setting_is_part_of_the_state(setting):
    result = check(Network({"node": Deciding(*SETTINGS[setting], False)}, always=[is_right]))
    assert result.properties["is_right"].failed
    assert not result.warnings


@SEARCHES
@pytest.mark.parametrize("wrong_if", sample([False, True], rows=1))
def test_both_paths_are_checked_and_replay(wrong_if, search, tmp_path):
    network = Network({"node": Deciding(*SETTINGS["level"], wrong_if)}, always=[is_right])
    path = tmp_path / "trace.jsonl"
    trace = check(network, **search).properties["is_right"].trace
    trace.save(path)
    assert str(replay(path, network)) == str(trace)


class Hidden(Deciding):
    """No scan finds its reader before that runs."""

    def __init__(self, wrong_if):
        self.wrong_if = wrong_if

    def change(self):
        LOG.setLevel(logging.DEBUG)

    def is_changed(self):
        return getattr(sys, "".join(["hidden", "_reader"]))()


@SEARCHES
def test_a_reader_that_is_found_late_restarts_the_search(search, monkeypatch):
    monkeypatch.setattr(sys, "hidden_reader", SETTINGS["level"][1], raising=False)
    result = check(Network({"node": Hidden(wrong_if=False)}, always=[is_right]), **search)
    assert result.properties["is_right"].failed


def are_right(a, b):
    return is_right(a) and is_right(b)


class Verbose(Program):
    is_wrong = False

    def __init__(self, is_verbose):
        self.is_verbose = is_verbose

    async def main(self):
        self.is_wrong = LOG.isEnabledFor(logging.DEBUG)
        if self.is_verbose:
            LOG.addHandler(logging.StreamHandler())
            LOG.setLevel(logging.DEBUG)
        await asyncio.sleep(1)
        LOG.debug("awake")
        self.is_wrong |= LOG.isEnabledFor(logging.DEBUG) != self.is_verbose


@SEARCHES
def test_neither_another_program_nor_a_restarted_one_sees_a_setting(search):
    network = Network(
        {"a": Verbose(True), "b": Verbose(False)},
        moves=[Crash("a")],
        always=[are_right],
    )
    result = check(network, **search)
    assert result.ok
    assert not result.warnings


class Collector(logging.Handler):
    def __init__(self, program):
        super().__init__()
        self.program = program

    def emit(self, record):
        self.program.is_wrong = True


class Collecting(Program):
    is_wrong = False

    async def main(self):
        LOG.addHandler(Collector(self))
        await asyncio.sleep(1)
        if self.choose([False, True]):
            LOG.setLevel(logging.DEBUG)
        await asyncio.sleep(1)
        LOG.debug("awake")


@SEARCHES
def test_a_handler_of_the_program_learns_the_level(search):
    result = check(Network({"node": Collecting()}, always=[is_right]), **search)
    assert result.properties["is_right"].failed


class Raising(Program):
    async def main(self):
        await asyncio.sleep(1)
        if self.choose([False, True]):
            LOG.setLevel(logging.DEBUG)
        await asyncio.sleep(1)


class Idle(Program):
    async def main(self):
        pass


def is_quiet(node):
    return not LOG.isEnabledFor(logging.DEBUG)


def are_quiet(node, other):
    return not LOG.isEnabledFor(logging.DEBUG)


@SEARCHES
@pytest.mark.parametrize("prop", [is_quiet, are_quiet])
def test_a_property_sees_the_settings_of_its_program(prop, search):
    result = check(Network({"node": Raising(), "other": Idle()}, always=[prop]), **search)
    assert result.properties[prop.__name__].failed


class TimingOut(Program):
    """Each slow call sets the level, and leaves no other trace in the state."""

    is_wrong = False

    async def main(self):
        for level in (logging.WARNING, logging.DEBUG, logging.WARNING):
            await self.call(level)
        for _ in range(3):
            await asyncio.sleep(10)
        self.is_wrong = LOG.isEnabledFor(logging.DEBUG)

    async def call(self, level):
        loop = asyncio.get_running_loop()
        timer = loop.call_later(5, LOG.setLevel, level)
        await asyncio.to_thread(int)
        timer.cancel()


def test_an_execution_does_not_end_in_a_state_with_another_level():
    network = Network({"node": TimingOut()}, always=[is_right])
    assert check(network, deviations=0).ok
    assert check(network, deviations=1).properties["is_right"].failed
