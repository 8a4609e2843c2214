"""Replace secrets by `$NAME` in the text that roamcheck prints or stores.

A secret is the value of an environment variable or Spark property whose name says so, as in Spark's
`spark.redaction.regex`. The model always computes with the real value: only finished text is
masked.

By then a value may have been escaped, encoded or cut. So each secret has several *spellings*, such
as its `repr` and its Base64, and a text is searched for any *piece* that it shares with a spelling.
`is_telling` decides which pieces are masked.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from functools import cache, wraps
from pathlib import Path
from typing import TYPE_CHECKING, Any, ParamSpec, TypeVar

if TYPE_CHECKING:
    from logging import LogRecord

P = ParamSpec("P")
T = TypeVar("T")
Span = tuple[int, int, str]  # the start and end of a piece in a text, and the secret's name

# Spark's words, and some more that are usual for variables.
WORDS = "secret|passw(?:or)?d|passphrase|token(?!i[sz])|(?:access|account|api|private)[._-]?key"
MIN_LENGTH = 8  # of a secret
MIN_PIECE = 12  # of a piece that no ellipsis marks as cut; a shorter one may be a coincidence
GRAM = 4  # the characters that are looked up at a time, and so the shortest piece
ELLIPSIS = r"""['"]?(?:…|\.\.\.)['"]?"""  # a long bytes literal is shown as b'head'…'tail'
JSON_STRING = r'"[^"\\]*(?:\\.[^"\\]*)*"'
OWN_PACKAGES = ("app", "checker", "model", "nodes", "spec")


def is_secret(name: str, value: str) -> bool:
    """Return whether a variable or property holds a secret, and not a setting about one."""
    if len(value) < MIN_LENGTH or not re.search(WORDS, name, re.IGNORECASE):
        return False
    if value.isdigit():  # DB_PASSWORD, but not TOKEN_LIFETIME
        return re.search(f"(?:{WORDS})(?:.key)?$", name, re.IGNORECASE) is not None
    is_place = re.search(r"(?i)[._](file|path|dir)$", name) and os.sep in value
    return not is_place and not is_own_word(value)


@cache
def is_own_word(value: str) -> bool:
    """Return whether `value` is a word in roamcheck's source, such as "delivered".

    Such a word may be a key or a verdict in a stored format, which masking would corrupt. Masking
    would also betray the value, since anyone can tell which word is missing.
    """
    if not re.fullmatch(r"[A-Za-z][a-z_-]{,24}|[A-Z]{,12}", value):
        return False
    root = Path(__file__).parents[2]
    sources = (path for package in OWN_PACKAGES for path in (root / package).rglob("*.py"))
    return any(value.encode() in path.read_bytes() for path in sources)


def secrets_among(settings: Iterable[tuple[str, str]]) -> dict[str, str]:
    """Return the name of each secret value among these (name, value) pairs."""
    stripped = ((name, value.strip()) for name, value in sorted(settings, reverse=True))
    return {
        value: re.sub(r"\W", "_", name.upper()) if "." in name or name.islower() else name
        for name, value in stripped
        if is_secret(name, value)
    }


def spellings(value: str) -> set[str]:
    """Return the texts that stand for `value` after it has been escaped or encoded."""
    from base64 import b64encode, urlsafe_b64encode
    from html import escape
    from urllib.parse import quote, quote_plus

    def escaped(text: str) -> Iterator[str]:
        for literal in (repr(text), repr(os.fsencode(text))[1:]):
            yield literal[1:-1]
            yield re.sub(r"(?<!\\)'", r"\\'", literal[1:-1])  # beside a double quote
        yield from (json.dumps(text, ensure_ascii=each)[1:-1] for each in (True, False))
        yield escape(text)

    data = os.fsencode(value)
    texts = {value, " ".join(value.split()), quote(data), quote(data, ""), quote_plus(data)}
    for _ in range(2):  # as for JSON in a bytes literal
        texts |= {each for text in texts for each in escaped(text)}
    # Base64 encodes three bytes at a time, and the secret may start at any of them, as it does in
    # "user:password". Leave out the characters that also depend on the neighbouring bytes.
    for shift in range(3):
        for encode in (b64encode, urlsafe_b64encode):
            end = (shift + len(data)) * 8 // 6
            texts.add(encode(bytes(shift) + data)[(shift * 8 + 5) // 6 : end].decode())
    return texts


class Secrets:
    """The secrets of this process, and an index of their spellings."""

    def __init__(self) -> None:
        self.given: dict[str, str] = {}  # by value, the names of those that `hide` was told of
        # A model may delete its variable after reading it, so the first values are kept.
        self.initial = secrets_among(os.environ.items())
        self.environment: dict[Any, Any] | None = None  # what the index was built from
        self.names: dict[str, str] = {}  # by value
        self.grams: dict[str, list[tuple[str, int, str]]] = {}  # to spelling, offset and name

    def current(self) -> Secrets:
        """Return this object, after updating it if the environment has changed."""
        # Comparing the dict behind `os.environ` is far quicker than decoding its entries.
        environment = getattr(os.environ, "_data", os.environ)
        if environment != self.environment:
            names = self.given | self.initial | secrets_among(os.environ.items())
            if names != self.names:
                self.grams = index_of(names)
                self.names = names
            self.environment = dict(environment)
        return self

    def spans(self, text: str) -> list[Span]:
        """Return the pieces of `text` that must be masked, in order. They may overlap."""
        # A piece of 2 * GRAM - 1 characters covers one of these positions. A shorter piece counts
        # only beside an ellipsis.
        positions = [*range(0, len(text), GRAM)]
        cuts = [*re.finditer(ELLIPSIS, text)] if "…" in text or "..." in text else []
        positions += (place for cut in cuts for place in (max(cut.start() - GRAM, 0), cut.end()))
        edges = {edge for cut in cuts for edge in cut.span()}
        found: list[Span] = []
        seen: dict[tuple[str, int], range] = {}  # by spelling and alignment, the last piece
        for position in positions:
            for spelling, offset, name in self.grams.get(text[position : position + GRAM], ()):
                origin = position - offset  # where the whole spelling would begin in the text
                if position not in seen.get((spelling, origin), ()):
                    seen[spelling, origin] = piece = shared_piece(text, position, spelling, origin)
                    if is_telling(text, piece, range(origin, origin + len(spelling)), edges):
                        found.append((piece.start, piece.stop, name))
        return sorted(found, key=lambda span: (span[0], -span[1]))


def index_of(names: Mapping[str, str]) -> dict[str, list[tuple[str, int, str]]]:
    """Map every GRAM characters of the secrets' spellings to the places where they occur."""
    grams: dict[str, list[tuple[str, int, str]]] = {}
    for value, name in names.items():
        for spelling in sorted(spellings(value)):
            for offset in range(len(spelling) - GRAM + 1):
                gram = spelling[offset : offset + GRAM]
                if not gram.isspace():  # it would match all indentation
                    grams.setdefault(gram, []).append((spelling, offset, name))
    return grams


def shared_piece(text: str, position: int, spelling: str, origin: int) -> range:
    """Return the range around `position` in which `text` agrees with `spelling` put at `origin`."""
    start = stop = position
    while start > max(origin, 0) and text[start - 1] == spelling[start - 1 - origin]:
        start -= 1
    while stop < min(origin + len(spelling), len(text)) and text[stop] == spelling[stop - origin]:
        stop += 1
    return range(start, stop)


def is_telling(text: str, piece: range, whole: range, edges: Collection[int]) -> bool:
    """Return whether a piece of a spelling comes from the secret, and is no coincidence.

    `whole` is where the uncut spelling would stand, and `edges` are the ends of the ellipses. A
    piece counts if it lacks only what an ellipsis replaces, or if it is long and no ordinary words.
    """
    has_start = piece.start == whole.start or piece.start in edges
    has_end = piece.stop == whole.stop or piece.stop in edges
    if has_start and has_end:
        return True
    return len(piece) >= MIN_PIECE and bool(re.search(r"[A-Z\d]", text[piece.start : piece.stop]))


SECRETS = Secrets()


def hide(settings: Mapping[str, str]) -> None:
    """Mask the secrets among these Spark properties from now on.

    A value may also hold settings of its own, as "sc://host/;token=…" and "-Dpassword=…" do.
    """
    inner = (pair for text in settings.values() for pair in re.findall(r"(\w+)=([^;&\s]+)", text))
    SECRETS.given |= secrets_among([*settings.items(), *inner])
    SECRETS.environment = None


def secret_values() -> dict[str, str]:
    """Return the value of each secret by its name."""
    return {name: value for value, name in SECRETS.current().names.items()}


def masked(text: str) -> str:
    """Return `text` with `$NAME` in place of each secret. A JSON object stays valid."""
    if not SECRETS.current().grams or not (spans := SECRETS.spans(text)):
        return text
    if is_json_object(text):
        return re.sub(JSON_STRING, masked_literal, text)
    parts = []
    position = 0
    for start, stop, name in spans:
        if start >= position:
            parts += [text[position:start], f"${name}"]
        position = max(position, stop)
    return "".join([*parts, text[position:]])


def is_json_object(text: str) -> bool:
    try:
        return isinstance(json.loads(text), dict)
    except (ValueError, RecursionError):
        return False


def masked_literal(literal: re.Match[str]) -> str:
    """Mask a JSON string. Its escapes stay whole, and it gets no character that needs one."""
    text = json.loads(literal[0])
    shown = masked(text)
    return literal[0] if shown == text else json.dumps(shown)


def masked_data(value: T, kept: Collection[str] = ()) -> T:
    """Return nested dicts and lists with their strings masked, except under the keys in `kept`."""

    def copy(item: Any) -> Any:
        if isinstance(item, dict):
            return {copy(key): each if key in kept else copy(each) for key, each in item.items()}
        if type(item) in (list, tuple):
            return type(item)(map(copy, item))
        return masked(item) if isinstance(item, str) else item

    return copy(value) if SECRETS.current().grams else value


def masking(function: Callable[P, T]) -> Callable[P, T]:
    """Decorate a function, such as a `__repr__`, so that the text or data it returns is masked."""

    @wraps(function)
    def wrapper(*args: P.args, **keywords: P.kwargs) -> T:
        return masked_data(function(*args, **keywords))

    return wrapper


def mask_record(record: LogRecord) -> bool:
    """Mask a log record's message, and let it pass. This is a logging filter."""
    if (message := masked(record.getMessage())) != record.getMessage():
        record.msg, record.args = message, ()
    return True


def split_at_names(text: str, names: Collection[str]) -> list[str]:
    """Split a masked text at each `$NAME`. The parts with odd indices are those names."""
    choices = "|".join(map(re.escape, sorted(names, key=len, reverse=True)))
    return re.split(rf"\$({choices})", text) if names else [text]


def unmasked(text: str, names: Collection[str]) -> str:
    """Return `text` with this process's values of these secrets, as far as it has them."""
    values = secret_values()
    parts = split_at_names(text, values.keys() & names)
    parts[1::2] = (values[name] for name in parts[1::2])
    return "".join(parts)
