"""The option `--help-all`, which prints what a command's `--help` leaves out to fit a screen."""

from __future__ import annotations

from copy import copy

import click

lazy from roamcheck.app.cli.terminal import report

HELP_ALL = "help_all"  # is in `Context.meta` while the whole help is formatted


def show_all(context: click.Context, _: click.Parameter, is_given: bool) -> None:
    """Print the help with the whole docstring, which click would cut at its form feed."""
    if is_given:
        context.meta[HELP_ALL] = True
        command = copy(context.command)
        command.help = str(command.help).replace("\f", "")
        report.say(command.get_help(context))
        context.exit()


help_all_option = click.option(
    "--help-all",
    is_flag=True,
    is_eager=True,
    expose_value=False,
    callback=show_all,
    help="Show the whole help.",
)
