"""The top-level `roamcheck` command, which imports and runs a subcommand and handles its errors."""

from __future__ import annotations

import atexit
import gc
import logging
import os
import re
import sys
import traceback
from collections.abc import Iterator
from contextlib import contextmanager
from importlib import import_module
from itertools import pairwise
from typing import NoReturn, TextIO, cast

import click

from roamcheck import __version__
from roamcheck.checker.support.collector import collect_rarely, exempt_imports
from roamcheck.checker.support.interrupts import install_signal_handlers
from roamcheck.checker.verdicts.exit_code import ExitCode
from roamcheck.nodes.errors import RoamcheckError

from .terminal.streams import CheckedStream, OutputError, print_message

SIGPIPE_EXIT_CODE = 128 + 13  # what a shell reports for a process killed by SIGPIPE
SECTIONS = {  # heading in --help -> command name -> (module, attribute, summary)
    "Check your protocol, a published one, or a variant": {
        "init": ("init", "init", "Write a commented starter model, or an example."),
        "check": ("check", "check", "Explore every state and give a verdict for each property."),
        "hunt": ("hunt", "hunt", "Run it on many random networks, and shrink each failure."),
        "prove": ("papers.prove", "prove", "Prove invariants by induction, such as loop freedom."),
        "replay": (
            "replay",
            "replay_command",
            "Re-execute a saved trace and show what each step changes.",
        ),
        "explore": ("explore", "explore", "Step through a model in the browser."),
        "search": ("search", "search", "Sample executions of a model that is too large to check."),
        "simulate": (
            "simulate",
            "simulate",
            "Estimate how often each property fails under random delays.",
        ),
        "probability": (
            "probability",
            "probability",
            "Compute how likely each violation is under random loss.",
        ),
        "compare": ("compare", "compare", "Say whether a variant is better than its base."),
        "sweep": (
            "sweeps.sweep",
            "sweep",
            "Check many parameters, scenarios, protocols or readings.",
        ),
        "report": (
            "sweeps.report",
            "sweep_report",
            "Summarize a sweep, and compare its protocols.",
        ),
    },
    "Study the bundled publish/subscribe protocols": {
        "list": (
            "papers.lists",
            "list_command",
            "List protocols, properties, readings, scenarios and more.",
        ),
        "scenarios": (
            "papers.scenarios",
            "scenarios_group",
            "List, show, validate or enumerate scenarios.",
        ),
        "evaluate": (
            "papers.evaluate",
            "evaluate",
            "Repeat the papers' simulations and compare the results.",
        ),
    },
    "Run a protocol over sockets": {
        "run": ("run", "run", "Run the nodes as processes that communicate over TCP."),
        "serve": ("serve", "serve", "Run one node, for a run on several machines."),
        "validate": ("validate", "validate", "Check that logs are an execution of the model."),
    },
}
COMMANDS = {name: entry for section in SECTIONS.values() for name, entry in section.items()}


class StderrHandler(logging.Handler):
    """Logs to the current `sys.stderr`, which a progress line replaces while it is shown."""

    def emit(self, record: logging.LogRecord) -> None:
        if not (getattr(record, "is_only_progress", False) and sys.stderr.isatty()):
            print_message(record.getMessage())


@contextmanager
def own_logging() -> Iterator[None]:
    """Show roamcheck's log messages, and hide those of asyncio and Py4J.

    The root logger gets no handler, because that would disable a model's `basicConfig` and
    `logging.lastResort`.
    """
    for name in ("asyncio", "py4j"):
        logging.getLogger(name).addHandler(logging.NullHandler())
    logging.getLogger("py4j").propagate = False
    # Py4J also logs to the root logger itself.
    logging.root.addFilter(lambda record: f"{os.sep}py4j{os.sep}" not in record.pathname)
    log = logging.getLogger("roamcheck")
    handler = StderrHandler()
    log.addHandler(handler)
    log.propagate = False  # a handler that the model adds would repeat each note
    try:
        yield
    finally:
        log.propagate = True
        log.removeHandler(handler)  # or a later command in this process would log twice


def main() -> None:
    """Run the command line. Any error becomes one line on standard error and an exit code."""
    install_signal_handlers()
    # Make garbage collection rare for `check`, before its modules are imported.
    if sys.argv[1:2] == ["check"]:
        collect_rarely()
        # Shorten the busy wait of NumPy's threads (one per core), normally 2**26 cycles or more.
        os.environ.setdefault("OPENBLAS_THREAD_TIMEOUT", "4")
    elif sys.argv[1:2] == ["hunt"]:  # `hunt` needs garbage collection, except at exit
        atexit.register(gc.freeze)
    stdout = CheckedStream(sys.stdout)
    sys.stdout = cast(TextIO, stdout)
    sys.stderr = cast(TextIO, CheckedStream(sys.stderr, is_optional=True))
    arguments = sys.argv[1:]
    if os.name == "nt":
        from roamcheck.checker.support.windows import expand_wildcards

        arguments = expand_wildcards(arguments)
    try:
        try:
            # Invoke the group by hand. In `commands()`, click turns a closed pipe into exit code 1,
            # which here means "violated".
            with own_logging(), commands.make_context("roamcheck", arguments) as context:
                commands.invoke(context)
        finally:
            stdout.finish()  # raises OutputError if output was lost
    except click.exceptions.Exit as done:
        sys.exit(done.exit_code)
    except click.ClickException as error:
        reason = " ".join(error.format_message().split()).rstrip(".")
        exit_with(ExitCode.USAGE, f"error: {reason}; see {command_path(error)} --help")
    except (click.Abort, KeyboardInterrupt):
        exit_with(ExitCode.INTERRUPTED, "interrupted")
    except OutputError as error:
        if error.is_disconnected:  # exit silently, with a code that is not a verdict
            sys.exit(SIGPIPE_EXIT_CODE)
        exit_with(ExitCode.USAGE, f"error: standard output cannot be written: {error}")
    except RoamcheckError as error:
        exit_with(ExitCode.USAGE, f"error: {error}")
    except Exception as error:
        if "--debug" in sys.argv:
            traceback.print_exc()
        reason = " ".join(f"{type(error).__name__}: {error}".split())
        exit_with(
            ExitCode.FAILED,
            f"error: internal or system error, not a verdict: {reason}; --debug"
            " shows the traceback",
        )


def exit_with(code: ExitCode, text: str) -> NoReturn:
    """Print `text` on standard error and exit with `code`."""
    print_message(text, is_bad_input=code is ExitCode.USAGE)
    sys.exit(code)


def command_path(error: click.ClickException) -> str:
    """Return the name of the command that raised a usage error, such as "roamcheck check"."""
    context = error.ctx if isinstance(error, click.UsageError) else None
    return context.command_path if context is not None else "roamcheck"


class LazyGroup(click.Group):
    """A command group that imports only the invoked command, to keep start-up fast."""

    def parse_args(self, context: click.Context, args: list[str]) -> list[str]:
        """Reject empty arguments: an empty folder name would mean the working directory."""
        if not args:  # click 8.1 would print the help and exit with 0
            raise click.UsageError("missing command", context)
        for previous, argument in pairwise(["", *args]):
            # An empty value is either a whole argument, or the end of one such as `--out=`.
            if not argument or re.fullmatch(r"--[\w-]+=", argument):
                if argument:
                    where = argument
                elif previous:
                    where = f"after {previous}"
                else:
                    where = "the first one"
                raise click.UsageError(f"empty argument ({where}): check for an unset variable")
        return super().parse_args(context, args)

    def list_commands(self, context: click.Context) -> list[str]:
        return [*COMMANDS]

    def get_command(self, context: click.Context, name: str) -> click.Command | None:
        """Import and return the command `name`, or return None if there is no such command."""
        if name not in COMMANDS:
            return None
        module, attribute, _ = COMMANDS[name]
        command = getattr(import_module(f"roamcheck.app.cli.commands.{module}"), attribute)
        assert isinstance(command, click.Command)
        exempt_imports()
        return command

    def format_commands(self, context: click.Context, formatter: click.HelpFormatter) -> None:
        """List the commands without importing them."""
        width = max(map(len, COMMANDS))
        for heading, section in SECTIONS.items():
            with formatter.section(heading):
                # An entry is (module, attribute, summary). Padding aligns all the sections.
                formatter.write_dl(
                    [(name.ljust(width), entry[2]) for name, entry in section.items()]
                )


@click.group(
    cls=LazyGroup,
    context_settings={"help_option_names": ["-h", "--help"]},
    epilog=(
        "\b\nExamples:\n"
        "  roamcheck check client-then-broker             MFT-PubSub loses an event\n"
        "  roamcheck init; roamcheck check protocol.py    a protocol of your own"
    ),
)
@click.version_option(__version__, prog_name="roamcheck")
def commands() -> None:
    """A model checker for distributed protocols whose nodes and links move and fail.

    \b
    Ways to check a protocol, and when to use each:
      check MODEL                 a few nodes: try every execution, for a proof
      check MODEL --nodes 3       any topology: try every graph of that size
      check MODEL --deviations 1  asyncio programs: try each single delay or fault
      hunt MODEL                  sample long runs, on 2-32 nodes or a fixed network
      search MODEL                one network with too many states: sample runs
      sweep MODEL                 many parameters or seeds, on a cluster

    A MODEL is your own protocol in Python (FILE.py, FILE.py:NAME or package.module:NAME), or a
    scenario for one of the published protocols (FILE.toml, or the name of a bundled one).

    A variant is a published protocol with some of its functions replaced by yours. Give check or
    hunt --protocol FILE.py --brokers 2-3 instead of a MODEL.

    A model can also run your asyncio services and clients, unmodified. For an example, run
    `roamcheck init --example payment`.
    """
