"""Look over a command's words before click parses them, in one way for all commands.

Click keeps only the last value of an option that is given twice, so that gets a warning. A
variant's file in the place of a MODEL is rewritten as `--protocol FILE`.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import pairwise

import click

from roamcheck.checker.loader import is_variant
from roamcheck.checker.verdicts.gate import COMMAND_WARNINGS
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .terminal.streams import print_message

NETWORK_OPTIONS = {"brokers", "enumerate", "generate"}  # each one stands in for a scenario


def warn_if_dropped(flag: str, values: Iterable[object]) -> None:
    """Warn if an option that takes one value has got different ones. That fails `--strict`."""
    *earlier, last = map(str, values)
    if dropped := ", ".join(dict.fromkeys(each for each in earlier if each != last)):
        text = f"{flag} takes one value, so {last} replaces {dropped}"
        warning = CodedWarning(Code.REPEATED_OPTION, text, flag.lstrip("-").split()[0])
        if warning not in COMMAND_WARNINGS:
            COMMAND_WARNINGS.append(warning)
            print_message(f"warning: {warning.shown}")


def with_protocol_options(
    command: click.Command, words: Sequence[str], variants: Sequence[str], has_networks: bool
) -> list[str]:
    """Return the words with each variant's file given as `--protocol FILE`, and not as a MODEL.

    `has_networks` says whether the words name a scenario or a size for the variants to run on.
    """
    options = [each for each in command.params if isinstance(each, click.Option)]
    value_flags = {flag for each in options if not each.is_flag for flag in each.opts}
    kept = [
        word
        for previous, word in pairwise(["", *words])
        if word not in variants or previous in value_flags
    ]
    if not has_networks:
        if command.name in ("check", "search"):
            raise UsageError(f"{variants[0]} is a variant: add --brokers 2, or a scenario")
        kept = ["--brokers", "2-32", *kept]  # a hunt's default, which a sweep must be told
    return [*(f"--protocol={each}" for each in variants), *kept]


def prepared(command: click.Command, words: Sequence[str]) -> list[str]:
    """Return the words for `command` to parse, and warn about each value that it will drop."""
    parent = click.get_current_context()
    context = click.Context(command, parent, resilient_parsing=True)  # click reports errors later
    parent.call_on_close(COMMAND_WARNINGS.clear)
    parser = command.make_parser(context)
    options = [each for each in command.params if isinstance(each, click.Option)]
    single = [each for each in options if not (each.multiple or each.is_flag or each.count)]
    for option in single:
        parser.add_option(option, option.opts, option.name, action="append", nargs=option.nargs)
    values, rest, _ = parser.parse_args([*words])
    if isinstance(command, click.Group) and rest and rest[0] in command.commands:
        prepared(command.commands[rest[0]], rest[1:])
    models = values.get("models")
    models = models if isinstance(models, tuple) else ()  # click has a marker for "none"
    variants = [each for each in models if is_variant(each)]
    if variants:
        has_networks = len(variants) < len(models) or not NETWORK_OPTIONS.isdisjoint(values)
        words = with_protocol_options(command, words, variants, has_networks)
        values["protocol"] = [*variants, *values.get("protocol", ())]
    for option in single:
        if option.name in values:
            warn_if_dropped(option.opts[0], values[str(option.name)])
    return [*words]
