"""Build the next command from the options of the running one."""

from __future__ import annotations

import click
from click.core import ParameterSource

from roamcheck.app import report
from roamcheck.app.next_steps import again
from roamcheck.checker.core.verdicts.ending import Command


def given_words(*names: str) -> list[str]:
    """Return the flags and values of those options among `names` that the user has passed."""
    context = click.get_current_context()
    words = []
    for param in context.command.params:
        name = str(param.name)
        if name in names and context.get_parameter_source(name) is ParameterSource.COMMANDLINE:
            value = context.params[name]
            for each in value if param.multiple else [value]:
                words += [param.opts[0], str(each)]
    return words


def details_command() -> list[Command]:
    """Return the next step for a run that has no better one."""
    return [] if report.is_verbose() else [again("-v", purpose="for the details")]
