"""Read a rate that is written as a number or as a percentage."""

from decimal import Decimal

from roamcheck.nodes.errors import UsageError


def parse_rate(text: str, option: str) -> float:
    """Return the rate that is written as 0.2 or as 20%. Raises UsageError, which cites `option`."""
    text = text.strip()
    try:
        number = Decimal(text.removesuffix("%"))
        # Divide as a Decimal, so that "0.7%" and "0.007" give the same float. Otherwise a sweep
        # would take them for two rates.
        rate = float(number / 100 if text.endswith("%") else number)
        if 0 < rate <= 1 or not number:  # 1e-400 must not become 0
            return abs(rate)  # not -0.0
    except ValueError, ArithmeticError:
        pass
    # A shell takes the ">" of an unquoted a->b=0.01 as a redirection, and passes only "a-".
    hint = "; put quotes around a key with ->" if text.endswith("-") else ", such as 0.2 or 20%"
    raise UsageError(f"{option}: expected a rate from 0 to 1{hint}")


def as_rate(rate: float | str, keyword: str) -> float:
    """Return a rate that Python code gave as a number, or as a text such as "20%"."""
    return parse_rate(rate, f"{keyword}={rate!r}") if isinstance(rate, str) else rate
