"""Hold a lower and an upper bound on a probability, and format them to six significant digits."""

from decimal import ROUND_CEILING, ROUND_FLOOR, Context, Decimal
from typing import NamedTuple

DIGITS = 6
PRECISION = 1e-6  # the relative width of an interval that gives six significant digits


class Interval(NamedTuple):
    lower: float
    upper: float


def is_tight(bounds: Interval) -> bool:
    return bounds.upper - bounds.lower <= PRECISION * bounds.lower


def format_number(value: float) -> str:
    return f"{value:.{DIGITS}g}".replace("e-0", "e-")


def rounded(value: float, rounding: str) -> float:
    return float(Context(prec=DIGITS, rounding=rounding).plus(Decimal(value)))


def format_interval(bounds: Interval) -> str:
    """Return a probability, or "[lower, upper]" if its digits are not known.

    Bounds are rounded outwards. "0" means impossible, and "1" certain.
    """
    lower, upper = bounds
    if not is_tight(bounds):
        ends = rounded(lower, ROUND_FLOOR), rounded(upper, ROUND_CEILING)
        return f"[{', '.join(map(format_number, ends))}]"
    text = format_number((lower + upper) / 2)
    return "1.00000" if text == "1" and lower < 1 else text
