"""Print symbols such as → as ASCII ("->") on streams that cannot encode them.

Importing this module registers a codec error handler. A pipe on Windows needs it, for example.
"""

import codecs

SPELL_OUT = "roamcheck.spell_out"
IN_ASCII = str.maketrans(
    {"→": "->", "←": "<-", "≠": "!=", "≤": "<=", "≥": ">=", "∈": "in", "∞": "inf", "…": "..."}
    | dict(zip("−–─│├└◆█░₀", "---|+`*#.0", strict=True))
)


def spell_out(error: UnicodeError) -> tuple[str, int]:
    """Return an ASCII replacement for the unencodable text, and the position at which to go on.

    Characters outside `IN_ASCII` become backslash escapes, so that different names stay distinct.
    """
    assert isinstance(error, UnicodeEncodeError)
    text = error.object[error.start : error.end].translate(IN_ASCII)
    return text.encode("ascii", "backslashreplace").decode(), error.end


codecs.register_error(SPELL_OUT, spell_out)
