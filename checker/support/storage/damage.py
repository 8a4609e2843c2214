"""Report malformed results of a sweep in one line."""

from collections.abc import Iterator
from contextlib import contextmanager

from .files import FileError


@contextmanager
def reporting_damage(place: str) -> Iterator[None]:
    """Turn the exceptions that malformed stored data causes into a FileError."""
    try:
        yield
    except FileError:
        raise
    except (LookupError, TypeError, ValueError, AttributeError, OverflowError) as error:
        reason = f"{error} is missing" if isinstance(error, KeyError) else str(error)[:200]
        raise FileError(f"{place}: damaged: not the results of a sweep ({reason})") from None
