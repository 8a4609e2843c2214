"""`roamcheck init`: write a starter model."""

from __future__ import annotations

import shlex
from pathlib import Path

import click

from roamcheck.app import report
from roamcheck.checker.storage.files import FileError
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.quoting import printable

STARTER_MODEL = '''\
"""A client retries a request over a lossy link until the server acknowledges it.

Run `roamcheck check` on this file. Add `--set deduplicate=false` to get a counterexample.
"""

from roamcheck import Network, Node


# A node keeps its state in ordinary attributes. Each handler call is one atomic step.
class Client(Node):
    def __init__(self):
        self.done = False

    def start(self):
        self.send_request()

    def timeout(self, name):
        self.send_request()

    def send_request(self):
        self.send("server", "request")
        # A timer named after a neighbour fires only while no message is in flight between
        # the two, which keeps the state space finite.
        self.set_timer("server")

    def receive(self, sender, message):
        self.done = True
        self.cancel_timer("server")


class Server(Node):
    def __init__(self, deduplicate):
        self.deduplicate = deduplicate
        self.executed = []

    def receive(self, sender, message):
        if not (self.deduplicate and message in self.executed):
            self.executed.append(message)
        self.send(sender, "ack")


# A property's parameters name the nodes that it reads.
def at_most_once(server):
    """the request is executed at most once"""
    return len(server.executed) <= 1


def completes(client):
    """the client gets an acknowledgement"""
    return client.done


# `--set NAME=VALUE` sets this function's parameters.
def protocol(deduplicate=True):
    return Network(
        nodes={"client": Client(), "server": Server(deduplicate)},
        links=[("client", "server")],
        moves=[],  # environment events, such as roamcheck.Inject, LinkDown or Crash
        losses=1,  # how many messages may be lost
        early_timeouts=1,  # how often a timer may fire although a message is in flight
        always=[at_most_once],  # invariants (safety)
        eventually_always=[completes],  # eventually always true (liveness)
    )
'''


@click.command(epilog="Example: roamcheck init election.py")
@click.argument("file", default="protocol.py")
@click.option(
    "--variant",
    "algorithm",
    metavar="ALGORITHM",
    help="Instead, write a variant of a published protocol with a copy of ALGORITHM, such as alg6.",
)
def init(file: str, algorithm: str | None) -> None:
    """Write a commented starter model to FILE (default: protocol.py).

    An existing file is never overwritten.
    """
    if not file.endswith(".py"):
        raise UsageError(f"{printable(file)}: expected a file name that ends in .py")
    if algorithm is not None:
        init_variant(file, algorithm)
        return
    write_new_file(file, STARTER_MODEL)
    command = f"roamcheck check {shlex.quote(file)}"
    report.say(f"wrote {file}; check it, then introduce a bug and read the counterexample:")
    report.say(f"  {command}\n  {command} --set deduplicate=false")


def init_variant(file: str, algorithm: str) -> None:
    from roamcheck.checker.pubsub.variants.starter import find_algorithm, starter, starter_base

    module = find_algorithm(algorithm)
    write_new_file(file, starter(module))
    base = starter_base(module)
    option = f"--protocol {shlex.quote(file)}"
    report.say(f"wrote {file}, a variant of {base}; edit it, then compare the two:")
    report.say(f"  roamcheck sweep bundled --protocol {base} {option} --out results")
    report.say("  roamcheck report results")


def write_new_file(file: str, text: str) -> None:
    try:
        with Path(file).open("x", encoding="utf-8") as stream:
            stream.write(text)
    except FileExistsError:
        raise FileError(f"{printable(file)}: already exists; name another file") from None
    except OSError as error:
        raise FileError(
            f"{printable(file)}: cannot be written: {error.strerror}; name a file in an existing,"
            " writable folder"
        ) from None
