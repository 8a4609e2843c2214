"""Code that changes a setting of the process and reads it back gets a warning."""

import logging
import socket
import sys
from socket import getdefaulttimeout

import pytest

from roamcheck import Inject, Network, Node, check

LOG = logging.getLogger("test_process_settings")


def warnings_for(work, **options):
    """The handler only names `work`, so that the test's own process stays as it is."""

    class Worker(Node):
        def receive(self, sender, message):
            self.result = work(self) if message == "never" else None

    network = Network(
        {"n": Worker()}, moves=[Inject("n", "go")], always=[lambda n: True], **options
    )
    return [text for text in map(str, check(network).warnings) if "setting of the process" in text]


def timeout(node):
    socket.setdefaulttimeout(3)
    return getdefaulttimeout()


def attribute(node):
    sys.is_leader = True
    return hasattr(sys, "is_leader")


def arguments(node):
    sys.argv.append("--fast")
    return "--fast" in sys.argv


def level(node):
    node.log.setLevel(logging.DEBUG)
    return node.log.isEnabledFor(logging.DEBUG)


def disabled(node):
    logging.getLogger("a").disabled = True
    return LOG.disabled


def flag_on_logger(node):
    LOG.has_warned = True
    return LOG.has_warned


@pytest.mark.parametrize(
    ("work", "name"),
    [
        (timeout, "socket.getdefaulttimeout"),
        (attribute, "sys.is_leader"),
        (arguments, "sys.argv"),
        (level, "logging"),
        (disabled, "logging"),
        (flag_on_logger, "logging.Logger.has_warned"),
    ],
)
def test_a_setting_that_is_read_back_is_named(work, name):
    (warning,) = warnings_for(work)
    assert f"({name} at test_process_settings.py:{work.__code__.co_firstlineno + 1})" in warning


def only_sets(node):
    socket.setdefaulttimeout(3)
    sys.argv.append("--fast")


def only_reads(node):
    return sys.argv, LOG.level, getdefaulttimeout()


def configures_and_logs(node):
    if not LOG.handlers:
        LOG.addHandler(logging.StreamHandler())
    LOG.setLevel(logging.INFO)
    if LOG.isEnabledFor(logging.DEBUG):
        LOG.debug("at level %s", LOG.level)


def extends_path(node):
    if "lib" not in sys.path:
        sys.path.append("lib")


@pytest.mark.parametrize("work", [only_sets, only_reads, configures_and_logs, extends_path])
def test_ordinary_uses_get_no_warning(work):
    assert not warnings_for(work)


def test_a_harmless_setting_gets_no_warning():
    assert not warnings_for(arguments, harmless=["sys.argv"])


def test_the_host_gets_its_settings_back():
    class Configuring(Node):
        def start(self):
            socket.setdefaulttimeout(3)
            sys.setrecursionlimit(54_321)
            sys.set_int_max_str_digits(0)

    before = getdefaulttimeout(), sys.getrecursionlimit(), sys.get_int_max_str_digits()
    check(Network({"n": Configuring()}, always=[lambda n: True]))
    assert (getdefaulttimeout(), sys.getrecursionlimit(), sys.get_int_max_str_digits()) == before
