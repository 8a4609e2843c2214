"""Group the options of a command in `--help`, so that the common ones come first."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import click


class SectionedCommand(click.Command):
    """`sections` maps each heading to the longest flags of its options, separated by spaces."""

    def __init__(self, *arguments: Any, sections: Mapping[str, str], **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.sections = sections

    def format_options(self, context: click.Context, formatter: click.HelpFormatter) -> None:
        records = {
            max(param.opts, key=len): record
            for param in self.get_params(context)
            if isinstance(param, click.Option) and (record := param.get_help_record(context))
        }
        for title, flags in self.sections.items():
            with formatter.section(title):
                formatter.write_dl([records[flag] for flag in flags.split()], col_max=20)
