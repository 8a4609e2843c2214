"""Look over a command's words before click parses them, in one way for all commands.

Click keeps only the last value of an option that is given twice, so that gets a warning. A
variant's file in the place of a MODEL is rewritten as `--protocol FILE`. If there are several, the
command's `Reporter` runs each.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

import click

from roamcheck.checker.loader import is_variant
from roamcheck.checker.verdicts.gate import COMMAND_WARNINGS
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .terminal.streams import print_message

VARIANTS = "roamcheck.variants"  # the key in click's `context.meta` of several variants' files


def warn_if_dropped(flag: str, values: Iterable[object]) -> None:
    """Warn if an option that takes one value has got different ones. That fails `--strict`."""
    *earlier, last = map(str, values)
    if dropped := ", ".join(dict.fromkeys(each for each in earlier if each != last)):
        text = f"{flag} takes one value, so {last} replaces {dropped}"
        warning = CodedWarning(Code.REPEATED_OPTION, text, flag.lstrip("-").split()[0])
        if warning not in COMMAND_WARNINGS:
            COMMAND_WARNINGS.append(warning)
            print_message(f"warning: {warning.shown}")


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
    if variants := [each for each in models if is_variant(each)]:
        from .variants import with_protocol_options

        words = with_protocol_options(command, words, variants, values)
        if "protocol" in values:
            values["protocol"] = [*variants, *values["protocol"]]
        elif len(set(variants)) > 1:
            parent.meta[VARIANTS] = [*dict.fromkeys(variants)]
    for option in single:
        if option.name in values:
            warn_if_dropped(option.opts[0], values[str(option.name)])
    return [*words]
