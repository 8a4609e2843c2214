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

STARTER_MODEL = '''\
"""A client retries a request over a lossy link until the server acknowledges it.

Run `roamcheck check --strict` on this file. Add `--set deduplicate=false` to get a counterexample.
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
    """Write a commented starter model to FILE (default: protocol.py).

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
    command = f"roamcheck check {shell_command(file)} --strict"
    report.say(f"wrote {file}; check it, then introduce a bug and read the counterexample:")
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
    report.say(f"  roamcheck check {quoted} --strict{examples.CHECK_OPTIONS.get(source, '')}")
    if "pubsub.model(" in texts[target]:
        from roamcheck.pubsub.hooks import WIDER_BOUNDS

        options = " ".join(f"--set {name}={value}" for name, value in WIDER_BOUNDS.items())
        # Suggest two hunts, one with wider bounds and one with none set. Only the hunt without
        # bounds can repeat a move often enough to exceed a limit in the code, such as a window
        # size.
        report.say("then hunt past the limits in its code, and for races:")
        report.say(f"  roamcheck hunt {quoted}\n  roamcheck hunt {quoted} {options}")


def init_variant(file: str, algorithm: str) -> None:
    from roamcheck.checker.papers.variants.starter import (
        find_algorithm,
        starter,
        starter_base,
        starter_commands,
    )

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
