"""Makes the signatures in the API reference those that a user calls.

mkdocstrings reads the source with Griffe, which derives a constructor only for a `dataclass`.
This file is both an extension of Griffe and a hook of MkDocs.
"""

import re
from pathlib import Path
from typing import Any

import griffe

AS_DATACLASS = griffe.Decorator(
    griffe.ExprName("dataclasses.dataclass"), lineno=None, endlineno=None
)
PLAIN_SIGNATURES = re.compile(r"<!-- generated: signatures-.*?<!-- end -->", re.DOTALL)
PLAIN_REFERENCE = re.compile(r"<!-- generated: reference.*?<!-- end -->", re.DOTALL)


def on_page_markdown(markdown: str, **_: Any) -> str:
    """Replace the signatures and summaries that are written for a clone by mkdocstrings' own."""
    directives = Path(__file__).with_name("api_objects.txt").read_text(encoding="utf-8")
    return PLAIN_REFERENCE.sub(lambda _: directives, PLAIN_SIGNATURES.sub("", markdown))


class Signatures(griffe.Extension):
    def on_class_instance(self, *, cls: griffe.Class, **_: Any) -> None:
        """Give a `record` or a named tuple the constructor of a dataclass with its fields."""
        is_record = any(
            d.callable_path == "roamcheck.nodes.support.records.record" for d in cls.decorators
        )
        if is_record or "NamedTuple" in map(str, cls.bases):
            cls.decorators.append(AS_DATACLASS)

    def on_class_members(self, *, cls: griffe.Class, **_: Any) -> None:
        """Leave out the former keywords, which are declared only for type checkers."""
        for name, member in [*cls.members.items()]:
            if not member.runtime:
                cls.del_member(name)

    def on_function_instance(self, *, func: griffe.Function, **_: Any) -> None:
        """Leave out `**unknown`, which only serves to refuse a keyword with a hint."""
        func.parameters = griffe.Parameters(*(p for p in func.parameters if p.name != "unknown"))
