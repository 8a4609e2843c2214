"""Parse TOML that comes from outside, within limits of size and nesting."""

from __future__ import annotations

import re
import tomllib
from typing import Any

from .parsing import LimitError, limit_nesting

MAX_TOML_BYTES = 1 << 20
MAX_TOML_NESTING = 16
TOML_STRING_OR_COMMENT = (  # each also matches if it is never closed, which keeps the search linear
    r'(?s)"""(?:[^"\\]+|\\.|"(?!""))*"{0,5}'
    r"|'''.*?(?:'{3,5}|\Z)"
    r'|"(?:[^"\\\n]+|\\.)*"?'
    r"|'[^'\n]*'?"
    r"|#[^\n]*"
)


def parse_toml(text: str) -> dict[str, Any]:
    """Return the tables of TOML text. Raises ValueError."""
    if len(text.encode("utf-8", "surrogatepass")) > MAX_TOML_BYTES:
        raise LimitError.of_size(MAX_TOML_BYTES)
    # tomllib takes time and memory quadratic in the parts of a dotted key or a table's header, so
    # count those first. Outside strings and comments, only a key has several dots in a row.
    bare = re.sub(TOML_STRING_OR_COMMENT, "x", text)
    if re.search(rf"(?:\.[ \t]*[\w-]+[ \t]*){{{MAX_TOML_NESTING}}}", bare):
        raise LimitError.of_nesting(MAX_TOML_NESTING)
    try:
        tables = tomllib.loads(text)
    except RecursionError:
        raise LimitError.of_nesting(MAX_TOML_NESTING) from None
    limit_nesting(tables, MAX_TOML_NESTING)
    return tables
