"""Show advice with keywords in place of flags, for Python and pytest.

Warnings and reasons name flags, and JSON and sweeps store those texts. So, as in `display.py`, they
are translated for display only.
"""

import re

# Only these are translated, since a text may quote the user's own strings.
VALUE_FLAGS = (
    "brokers concurrent-moves deviations events examples filters graph kinds losses max-depth"
    " max-memory max-states moves nodes periods protocol radio readings seconds seed steps strategy"
    " subscribers workers world"
)
SWITCHES = {
    "--debug": "debug=True",
    "--first": "first=True",
    "--json": "to_json()",
    "--no-reduction": "reduce=False",
    "--regressions": "regressions=True",
    "--strict": "strict=True",
}
MAPPINGS = {"--reading": "reading", "--set": "params"}
# A whole command is for the shell, so it stays as it is.
ADVICE = (
    r"`(?:roamcheck|check|hunt|search|replay|sweep) [^`]*`|roamcheck [a-z]+ \S+ --.*"
    r"|(?<![\w'\"-])(?P<flag>--[a-z][a-z-]*)"
    r"(?: (?P<value>\d+(?:[-.]\d+)?|[NK]|amended|ideal|[\w-]+=[\w-]+)\b| \(\w+ in Python\))?"
)


def as_keywords(text: str) -> str:
    return re.sub(ADVICE, keyword_for, text) if "--" in text else text


def keyword_for(match: re.Match[str]) -> str:
    flag = match["flag"] or ""
    value = match["value"] or ""
    name, equals, setting = value.partition("=")
    if flag in SWITCHES:
        return match[0].replace(flag, SWITCHES[flag])
    if flag in MAPPINGS:
        entry = f'{{"{name}": {literal(setting)}}}' if equals else ""
        return f"{MAPPINGS[flag]}={entry}"
    if flag[2:] in VALUE_FLAGS.split():
        return f"{flag[2:].replace('-', '_')}={literal(value)}"
    return match[0]


def literal(value: str) -> str:
    return value if re.fullmatch(r"[\d.]*|[NK]|True|False|None", value) else f'"{value}"'
