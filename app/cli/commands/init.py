"""The command `roamcheck init`, which writes a starter model or an example to a new file."""

from __future__ import annotations

import textwrap
from pathlib import Path

import click

from roamcheck.app.cli import examples
from roamcheck.app.cli.terminal import report
from roamcheck.checker.support.storage.files import FileError, read_text
from roamcheck.checker.support.text import shell_command
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.support.quoting import printable
lazy from roamcheck.checker.papers.variants.starter import (
    find_algorithm,
    starter,
    starter_base,
    starter_commands,
)
lazy from roamcheck.pubsub.hooks import WIDER_BOUNDS

STARTER_MODEL = '''\
"""A phone sends a request to a server while it roams from the west mast to the east mast.

Run `roamcheck check` on this file. To see a race, change the line marked RACE.
"""

from roamcheck import Network, Node, Walk


# A node keeps its state in ordinary attributes. Each handler call is one atomic step.
class Sender(Node):
    def send_request(self, neighbour):
        self.send(neighbour, "request")
        # A timer named after a neighbour fires only while no message is in flight between
        # the two, which keeps the state space finite.
        self.set_timer(neighbour)

    def timeout(self, neighbour):
        self.send_request(neighbour)


class Phone(Sender):
    def __init__(self):
        self.done = False

    def start(self):
        self.send_request("west")

    def opened(self, mast, instead_of):  # runs when the phone joins a new mast
        self.cancel_timer(instead_of)
        if not self.done:  # the move may have lost the request, or only its ack
            self.send_request(mast)

    def receive(self, mast, message):
        self.done = True
        self.cancel_timer(mast)


class Mast(Sender):
    def __init__(self):
        self.relayed = False

    def receive(self, sender, message):
        if message == "ack":
            self.cancel_timer("server")
            return
        self.send("phone", "ack")
        if not self.relayed:
            self.relayed = True
            self.send_request("server")


class Server(Node):
    def __init__(self, deduplicate):
        self.deduplicate = deduplicate
        self.executed = []

    def receive(self, mast, message):
        if not (self.deduplicate and message in self.executed):
            self.executed.append(message)
        self.send(mast, "ack")


# A property's parameters name the nodes that it reads.
def at_most_once(server):
    """the request is executed at most once"""
    return len(server.executed) <= 1


def completes(phone, server):
    """the request is acknowledged and executed"""
    return phone.done and "request" in server.executed


# `--set NAME=VALUE` sets this function's parameters.
def protocol(deduplicate=True):  # RACE: change True to False
    # If the phone moves before the west mast's ack arrives, both masts relay the request.
    # Only deduplication then keeps the server from executing it twice.
    return Network(
        nodes={"phone": Phone(), "west": Mast(), "east": Mast(), "server": Server(deduplicate)},
        links=[("phone", "west"), ("west", "server"), ("east", "server")],
        moves=[Walk("phone", leaves="west", joins="east")],  # happens once, at any time
        losses={"phone": 1},  # the phone's radio may lose one message
        early_timeouts=0,  # how often a timer may fire although a message is in flight
        always=[at_most_once],  # invariants (safety)
        eventually_always=[completes],  # eventually always true (liveness)
    )
'''


@click.command(epilog="Example: roamcheck init election.py")
@click.argument("file", required=False)
@click.option(
    "--example",
    is_flag=False,
    flag_value="list",
    metavar="[NAME]",
    help="Instead, write the example NAME (default FILE: NAME.py). Without NAME, list them.",
)
@click.option(
    "--variant",
    "algorithm",
    metavar="ALGORITHM",
    help="Instead, write a variant with a copy of ALGORITHM, such as alg6 of the papers or"
    " mftr_alg2 of the repair.",
)
def init(file: str | None, example: str | None, algorithm: str | None) -> None:
    """Write a commented model of a roaming phone to FILE (default: protocol.py).

    An existing file is never overwritten.
    """
    if file is not None and not file.endswith(".py"):
        raise UsageError(f"{printable(file)}: expected a file name that ends in .py")
    if example is not None:
        if algorithm is not None:
            raise UsageError("--example and --variant each write a file; choose one")
        if example != "list":
            init_example(file, example)
        elif file is None:
            list_examples()
        else:
            raise UsageError("--example needs a NAME; `roamcheck init --example` lists them")
        return
    file = file or "protocol.py"
    if algorithm is not None:
        init_variant(file, algorithm)
        return
    write_new_file(file, STARTER_MODEL)
    command = f"roamcheck check {shell_command(file)}"
    report.say(f"wrote {file}; check it, then switch off its safeguard to see a race:")
    report.say(f"  {command}\n  {command} --set deduplicate=false")


def list_examples() -> None:
    files = examples.example_files()
    width = max(map(len, files), default=0) + 2
    for name, path in files.items():
        line = name.ljust(width) + examples.summary(path)
        report.say(textwrap.fill(line, 80, subsequent_indent=" " * width))
    report.say("\nWrite one with `roamcheck init --example NAME`.")


def init_example(file: str | None, name: str) -> None:
    """Write an example, and beside it the examples that it imports."""
    source = examples.find_example(name)
    target = Path(file or source.name)
    imported = examples.standalone_sources(source)
    texts = {target: imported.pop(source.name)}
    if target.stem == examples.LIBRARY_NAMES.get(source.stem):
        raise UsageError(f"{target.name} would hide the library {target.stem}; name another file")
    for sibling, text in imported.items():
        path = target.with_name(sibling)
        if path == target:
            raise UsageError(f"the example {name} imports {sibling}; name another file")
        if not path.exists():
            texts[path] = text
        elif read_text(str(path)) != text:
            raise FileError(
                f"{printable(str(path))}: already exists, but the example {name} needs its own;"
                " name a file in another folder"
            )
    for path, text in texts.items():
        write_new_file(str(path), text)
    written = " and ".join(map(str, texts))
    quoted = shell_command(str(target))
    if source in examples.HUNT_OPTIONS:
        report.say(f"wrote {written}; hunt its bug, and then try the fix:")
        for options in examples.HUNT_OPTIONS[source]:
            report.say(f"  roamcheck hunt {quoted} {options}")
        return
    report.say(f"wrote {written}; check it:")
    report.say(f"  roamcheck check {quoted}{examples.CHECK_OPTIONS.get(source, '')}")
    if "pubsub.model(" in texts[target]:
        options = " ".join(f"--set {name}={value}" for name, value in WIDER_BOUNDS.items())
        # Suggest two hunts, one with wider bounds and one with none set. Only the hunt without
        # bounds can repeat a move often enough to exceed a limit in the code, such as a window
        # size.
        report.say("then hunt past the limits in its code, and for races:")
        report.say(f"  roamcheck hunt {quoted}\n  roamcheck hunt {quoted} {options}")


def init_variant(file: str, algorithm: str) -> None:
    module = find_algorithm(algorithm)
    write_new_file(file, starter(module))
    report.say(f"wrote {file}, a variant of {starter_base(module)}; edit, check and hunt it:")
    for command in starter_commands(module, shell_command(file)):
        report.say(f"  {command}")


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
