"""Lists of commands, warnings, columns, format markers and public names, made from the code.

Each text stands beside its definition, as a docstring or comment. Python discards those, so they
are read from the source.
"""

import inspect
import re

import roamcheck
from roamcheck.app.cli.group import COMMANDS
from roamcheck.checker.sweeps import schema
from roamcheck.checker.verdicts.remedies import REMEDIES
from roamcheck.model.support import formats
from roamcheck.nodes.warning_codes import Code, Effect

from .tables import code, table

HEADING_OR_CODE = re.compile(r'^    # ([^\n]*)|^    (\w+) = [^\n]*\n    """(.*?)"""', re.M | re.S)
OPTION_OR_SETTING = re.compile(r"(?<= )(--\w+|\w+ ?= ?\w+|\w+\(\)|eventually_always)")
COMMENTED_FIELDS = re.compile(r"((?:^    # .*\n)+)((?:    \w+: .*\n)+)", re.M)
COMMENTED_MARKER = re.compile(r'^\w+: Final = "(roamcheck-.*)"  # (.*)', re.M)


def command_table() -> str:
    """Return each command, with its summary in `roamcheck --help-all`."""
    rows = [(f"`{name}`", summary) for name, (*_, summary) in COMMANDS.items()]
    return table(["Command", "Use"], rows)


def warning_list() -> str:
    """Return an entry for each code, under the headings that the comments in `Code` give."""
    parts = []
    for heading, name, docstring in HEADING_OR_CODE.findall(inspect.getsource(Code)):
        if heading:
            parts.append(f"## {heading}")
            continue
        warning = Code[name]
        text, label, subject = re.sub(r"\n {4}", " ", docstring).partition(" Subject: ")
        risk, _, details = text.partition("\n ")
        if warning.effect is Effect.NOTE:
            risk = f"**Note.** {risk}"
        remedy = OPTION_OR_SETTING.sub(r"`\g<0>`", REMEDIES[warning])
        advice = f"**Remedy:** {remedy}. {details}".rstrip()
        parts += [f"### {warning}", risk + label + subject, advice]
    return "\n\n".join(parts)


def column_list(row_type: str) -> str:
    """Return the fields of a type in `schema.py`. A comment describes the fields below it."""
    items = []
    for comment, fields in COMMENTED_FIELDS.findall(inspect.getsource(getattr(schema, row_type))):
        names = ", ".join(code(re.findall(r"^    (\w+):", fields, re.M)))
        text = " ".join(line.removeprefix("    # ") for line in comment.splitlines())
        items.append(f"* {names}: {text}")
    return "\n".join(items)


def marker_table() -> str:
    """Return each format's marker, with the comment beside it."""
    markers = COMMENTED_MARKER.findall(inspect.getsource(formats))
    return table(["Marker", "Data"], [(f"`{marker}`", data) for marker, data in markers])


def export_index() -> str:
    """Return the names that `roamcheck` exports, by kind."""
    names: dict[str, list[str]] = {"Functions": [], "Classes": [], "Errors": [], "Others": []}
    for name in sorted(roamcheck.__all__):
        value = getattr(roamcheck, name)
        if inspect.isclass(value):
            kind = "Errors" if issubclass(value, Exception) else "Classes"
        else:
            kind = "Functions" if inspect.isfunction(value) else "Others"
        names[kind].append(name)
    return "\n".join(f"* **{kind}:** {', '.join(code(each))}" for kind, each in names.items())
