"""An error handler for encodings that lack roamcheck's symbols, such as a pipe's on Windows."""

import codecs

SPELL_OUT = "roamcheck.spell_out"
IN_ASCII = str.maketrans(
    {"→": "->", "←": "<-", "≠": "!=", "≤": "<=", "≥": ">=", "∈": "in", "∞": "inf", "…": "..."}
    | dict(zip("−–─│├└◆█░₀", "---|+`*#.0", strict=True))
)


def spell_out(error: UnicodeError) -> tuple[str, int]:
    """Write a symbol in ASCII, and escape any other character, so that names stay distinct."""
    assert isinstance(error, UnicodeEncodeError)
    text = error.object[error.start : error.end].translate(IN_ASCII)
    return text.encode("ascii", "backslashreplace").decode(), error.end


codecs.register_error(SPELL_OUT, spell_out)
