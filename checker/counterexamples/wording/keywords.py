"""Rewrite command-line flags in messages as keyword arguments, for users of Python and pytest.

For example, "--max-states 100" becomes "max_states=100". JSON and other result files store the
messages with their flags, so the translation is for display only.
"""

import re

# Only the flags listed here are translated, since a message may quote the user's own strings.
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
# Matches a flag with its value. It also matches a whole shell command, so that the flags within the
# command stay as they are.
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
    if flag == "--seeds":  # the number of runs of `hunt`
        return f"examples={literal(value)}"
    if flag[2:] in VALUE_FLAGS.split():
        return f"{flag[2:].replace('-', '_')}={literal(value)}"
    return match[0]


def literal(value: str) -> str:
    return value if re.fullmatch(r"[\d.]*|[NK]|True|False|None", value) else f'"{value}"'
