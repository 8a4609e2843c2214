"""The command line.

Each command has a module of its own, which is loaded when the command is called.
"""

from __future__ import annotations

import logging
import re
import sys
import traceback
from importlib import import_module
from itertools import pairwise
from typing import NoReturn, TextIO, cast

import click

from roamcheck import __version__
from roamcheck.app.output import Output, Unwritable
from roamcheck.checker.exit_code import ExitCode
from roamcheck.checker.interrupts import like_ctrl_c
from roamcheck.checker.text import escape_controls
from roamcheck.spec.errors import (
    RoamcheckError,
)

CLOSED_PIPE = 128 + 13  # as a shell shows a process that SIGPIPE has ended
COMMANDS = {  # by name: its module, what it is called there, and what it does
    "check": ("check", "check", "Explore every state and give a verdict for each property."),
    "evaluate": ("evaluate", "evaluate", "Run the papers' evaluation again, beside theirs."),
    "explore": ("explore", "explore", "Choose the next step in the browser."),
    "list": (
        "lists",
        "list_command",
        "List protocols, properties, readings, assumptions, scenarios or mutants.",
    ),
    "prove": ("prove", "prove", "Prove local properties for runs of any length."),
    "replay": (
        "replay",
        "replay_command",
        "Re-execute a trace step by step and show what changed.",
    ),
    "report": ("sweep_report", "sweep_report", "Say what a sweep found."),
    "run": ("run", "run", "Run the nodes as processes, over sockets."),
    "scenarios": ("scenarios", "scenarios_group", "List, show, validate or enumerate scenarios."),
    "search": ("search", "search", "Search single runs, where exploring takes too long."),
    "serve": ("serve", "serve", "Run one node, so that several machines can take part."),
    "simulate": ("simulate", "simulate", "Say how often it goes wrong, run by run in time."),
    "sweep": ("sweep", "sweep", "Ask many scenarios under many protocols, readings and radios."),
    "validate": ("validate", "validate", "Say whether logs are a run of the model."),
}


def main() -> None:
    """The console script: whatever goes wrong is told in one line."""
    like_ctrl_c()
    stdout = Output(sys.stdout)
    sys.stdout, sys.stderr = cast(TextIO, stdout), cast(TextIO, Output(sys.stderr, spare=True))
    notes = logging.StreamHandler()
    notes.setFormatter(logging.Formatter("roamcheck: %(message)s"))
    logging.getLogger("roamcheck").addHandler(notes)
    logging.getLogger().addHandler(logging.NullHandler())  # else Py4J's go to standard error
    try:
        try:
            # not commands(): that calls a closed pipe exit code 1
            with commands.make_context("roamcheck", sys.argv[1:]) as context:
                commands.invoke(context)
        finally:
            stdout.end()
    except click.exceptions.Exit as done:
        sys.exit(done.exit_code)
    except click.exceptions.NoArgsIsHelpError as error:
        leave(ExitCode.USAGE, f"error: no command is given; see {error_context(error)} --help")
    except click.ClickException as error:
        leave(
            ExitCode.USAGE,
            f"error: {' '.join(error.format_message().split()).rstrip('.')}; see"
            f" {error_context(error)} --help",
        )
    except (click.Abort, KeyboardInterrupt):
        leave(ExitCode.INTERRUPTED, "interrupted")
    except Unwritable as error:
        if error.gone:  # nothing more can be said, and no verdict is
            sys.exit(CLOSED_PIPE)
        leave(ExitCode.USAGE, f"error: standard output cannot be written: {error}")
    except RoamcheckError as error:
        leave(ExitCode.USAGE, f"error: {error}")
    except Exception as error:
        if "--debug" in sys.argv:
            traceback.print_exc()
        why = " ".join(f"{type(error).__name__}: {error}".split())
        leave(
            ExitCode.FAILED,
            f"error: roamcheck itself failed, which says nothing of the protocol: {why}; --debug"
            " shows where",
        )


def leave(code: ExitCode, text: str) -> NoReturn:
    """Say why, and exit."""
    print("roamcheck:", escape_controls(text, keep="\n\t"), file=sys.stderr)
    sys.exit(code)


def error_context(error: click.ClickException) -> str:
    """The command that was called wrongly."""
    context = error.ctx if isinstance(error, click.UsageError) else None
    return context.command_path if context is not None else "roamcheck"


class Commands(click.Group):
    """Loads the command that is called, and no other."""

    def parse_args(self, context: click.Context, args: list[str]) -> list[str]:
        """Refuses words that are empty: a folder with no name would be the working directory.

        Raises click.UsageError.
        """
        for before, word in pairwise(["", *args]):
            if not word or re.fullmatch(r"--[\w-]+=", word):
                where = f"after {before}" if before and not word else word or "the first word"
                raise click.UsageError(f"an empty word ({where}): is a variable not set?")
        return super().parse_args(context, args)

    def list_commands(self, context: click.Context) -> list[str]:
        """In order of their names."""
        return [*COMMANDS]

    def get_command(self, context: click.Context, name: str) -> click.Command | None:
        """None if there is none of that name."""
        if name not in COMMANDS:
            return None
        module, attribute, _ = COMMANDS[name]
        command = getattr(import_module(f"roamcheck.app.commands.{module}"), attribute)
        assert isinstance(command, click.Command)
        return command

    def format_commands(self, context: click.Context, formatter: click.HelpFormatter) -> None:
        """A line for each."""
        with formatter.section("Commands"):
            formatter.write_dl([(name, says) for name, (_, _, says) in COMMANDS.items()])


@click.group(
    cls=Commands,
    context_settings={"help_option_names": ["-h", "--help"]},
    epilog="Example: roamcheck check child-above-parent",
)
@click.version_option(__version__, prog_name="roamcheck")
def commands() -> None:
    """A model checker for distributed protocols whose nodes and links move and fail.

    A MODEL is your own protocol in Python (FILE.py, FILE.py:NAME or package.module:NAME), or a
    scenario for one of the published protocols (FILE.toml, or the name of a bundled one).
    """
