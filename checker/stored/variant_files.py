"""Separate a variant's parameters from the name of its file.

Release 0.17 stored both in one text, such as "FILE.py:NAME,cap=1,ttl=4". A value had no type, so it
is handed on as a text for `--set`.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import Any

from roamcheck.model.support.format_versions import version_of

WITH_VALUES = re.compile(r"(.*\.py(?::\w+)?)[:,](\w+=[\w.,=-]+)", re.DOTALL | re.IGNORECASE)
SOURCE = re.compile(r"(\w+ \w+ the variant \S+) \((.+?=[\w.-]+)\)( and the mutant [\w.-]*\w)?")


def split_values(target: str) -> tuple[str, dict[str, Any]]:
    """Return "FILE.py[:NAME]", and the values that followed it, in the JSON form of a trace."""
    match = WITH_VALUES.fullmatch(target)
    if match is None:
        return target, {}
    pairs = (item.partition("=") for item in match[2].split(","))
    return match[1], {key: {"set": text} for key, _, text in pairs}


def upgraded_variant(header: Mapping[str, Any]) -> object:
    """Return the "variant" of a trace's header. Up to version 5, it had no "params"."""
    variant = header["variant"]
    if version_of(header["format"]) > 5 or not isinstance(variant, dict):
        return variant
    file = variant.get("file")
    file, params = split_values(file) if isinstance(file, str) else (file, {})
    return variant | {"file": file, "params": params}


def upgraded_source(source: str) -> str:
    """Return the `source` of a scenario that a hunt found, with the parameters after the file."""
    match = SOURCE.match(source)
    if match is None:
        return source
    file, params = split_values(match[2])
    return f"{match[1]} ({file}){match[3] or ''}; its parameters are {json.dumps(params)}"
