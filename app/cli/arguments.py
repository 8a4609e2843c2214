"""Look over a command's words before click parses them, in one way for all commands.

Click keeps only the last value of an option that is given twice, so that is refused here. A
variant's file in the place of a MODEL is rewritten as `--protocol FILE`. If there are several, the
command's `Reporter` runs each.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

import click

from roamcheck.checker.loader import is_variant
from roamcheck.nodes.errors import UsageError

VARIANTS = "roamcheck.variants"  # the key in click's `context.meta` of several variants' files


def require_one_value(flag: str, values: Iterable[object]) -> None:
    """Raise UsageError if an option that takes one value has got different ones."""
    first, *others = dict.fromkeys(map(str, values))
    if others:
        raise UsageError(f"{flag} takes one value, but got {first} and {others[0]}; keep one")


def prepared(command: click.Command, words: Sequence[str]) -> list[str]:
    """Return the words for `command` to parse. Raises UsageError if it would drop a value."""
    parent = click.get_current_context()
    context = click.Context(command, parent, resilient_parsing=True)  # click reports errors later
    parser = command.make_parser(context)
    options = [each for each in command.params if isinstance(each, click.Option)]
    single = [each for each in options if not (each.multiple or each.is_flag or each.count)]
    for option in single:
        parser.add_option(option, option.opts, option.name, action="append", nargs=option.nargs)
    pairs = [each for each in options if each.secondary_opts]  # such as --strict/--no-strict
    for option in pairs:
        for flags in (option.opts, option.secondary_opts):
            parser.add_option(option, flags, option.name, action="append_const", const=flags[0])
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
            require_one_value(option.opts[0], values[str(option.name)])
    for option in pairs:
        stated = values.get(str(option.name))
        if isinstance(stated, list) and len(set(stated)) > 1:
            raise UsageError(f"{option.opts[0]} contradicts {option.secondary_opts[0]}; keep one")
    return [*words]
