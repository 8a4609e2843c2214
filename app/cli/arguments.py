"""Look over a command's words before click parses them, in one way for all commands.

Click keeps only the last value of an option that is given twice, and takes the next option for a
missing value. Both are refused here, and each output file is claimed. A variant's file in the place
of a MODEL is rewritten as `--protocol FILE`. If there are several, the command's `Reporter` runs
each.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

import click

from roamcheck.checker.support.storage.outputs import PAGE, PLOT, RESULTS, TRACE, claim_file
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.support.quoting import printable
lazy from roamcheck.checker.loader import is_variant

lazy from .variants import with_protocol_options

VARIANTS = "roamcheck.variants"  # the key in click's `context.meta` of several variants' files
OUTPUT_FILES = {"--json": RESULTS, "--html": PAGE, "--plot": PLOT, "--trace": TRACE}


def require_one_value(flag: str, values: Iterable[object]) -> None:
    """Raise UsageError if an option that takes one value has got different ones."""
    first, *others = dict.fromkeys(map(str, values))
    if others:
        raise UsageError(f"{flag} takes one value, but got {first} and {others[0]}; keep one")


def given_texts(
    command: click.Command, values: Mapping[str, object]
) -> dict[click.Parameter, list[str]]:
    """Return the words that each parameter has got. `values` is the result of click's parser."""
    texts = {}
    for param in command.params:
        value = values.get(str(param.name))
        if not getattr(param, "is_flag", False):
            items = value if isinstance(value, list | tuple) else [value]
            texts[param] = [each for each in items if isinstance(each, str)]
    return texts


def reject_options_as_values(
    texts: Mapping[click.Parameter, list[str]], command: click.Command
) -> None:
    """Raise UsageError if an option has taken another for its value, as after an unset variable."""
    flags = {flag for param in command.params for flag in param.opts if flag.startswith("-")}
    for param, values in texts.items():
        for value in values if isinstance(param, click.Option) else ():
            if value.startswith("--") or value in flags:
                raise UsageError(
                    f"{param.opts[0]} needs a value, but got the option {printable(value)}"
                )


def paths(param: click.Parameter, values: Sequence[str]) -> list[str]:
    """Return the files and folders that the parameter's `values` name."""
    if (param.metavar or "").startswith(("FILE", "DIR", "FOLDER")):
        return [*values]
    if isinstance(param, click.Argument) and param.type is click.STRING:  # a file or a bundled name
        return [*filter(os.path.exists, values)]
    if param.opts[0] == "--set":
        return [*filter(os.path.exists, (value.partition("=")[2] for value in values))]
    return []


def claim_outputs(texts: Mapping[click.Parameter, list[str]]) -> None:
    """Raise FileError unless each output file can be written, and nothing is lost by that."""
    for param, values in texts.items():
        kind = OUTPUT_FILES.get(param.opts[0])
        if kind is None or not values or (kind is RESULTS and values[0] == "-"):
            continue
        others = [path for each in texts if each is not param for path in paths(each, texts[each])]
        claim_file(Path(values[0]), kind, others)


def prepared(command: click.Command, words: Sequence[str]) -> list[str]:
    """Return the words for `command` to parse. Raises UsageError if it would lose anything."""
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
    texts = given_texts(command, values)
    reject_options_as_values(texts, command)
    if isinstance(command, click.Group) and rest and rest[0] in command.commands:
        prepared(command.commands[rest[0]], rest[1:])
    models = values.get("models")
    models = models if isinstance(models, tuple) else ()  # click has a marker for "none"
    if variants := [each for each in models if is_variant(each)]:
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
    claim_outputs(texts)
    return [*words]
