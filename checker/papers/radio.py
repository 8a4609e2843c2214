"""Decide how a scenario's links lose messages, and at most how many.

For example, `--radio silent:2` allows two losses that the sender does not notice. A loss needs both
a lossy radio and a budget, so a file or an option that states only one implies the other.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from roamcheck.model.worlds import ASSUMPTIONS
from roamcheck.nodes.errors import UsageError


@dataclass(frozen=True, slots=True)
class Radio:
    """A message-loss model and the maximum number of losses."""

    kind: str  # a value of the assumption `radio`
    losses: int | None  # None if the user has stated no number

    def __str__(self) -> str:
        return f"{self.kind}:{self.losses}" if self.losses else self.kind


def asked_radio(kind: str | None, losses: int | None, otherwise: Radio) -> Radio:
    """Return the radio that a file or the options ask for. Raises UsageError if they contradict.

    `kind` and `losses` are None where nothing is stated. The missing one comes from `otherwise`,
    such as the file that the options override, unless that would defeat the stated one. So losses
    alone mean a silent radio, and a lossy radio alone means one loss.
    """
    if kind is None:
        if losses is None:
            return otherwise
        if not losses:
            return Radio("reliable", 0)
        return Radio("silent" if otherwise.kind == "reliable" else otherwise.kind, losses)
    if kind != "reliable":
        return Radio(kind, (otherwise.losses or 1) if losses is None else losses)
    if losses:
        raise UsageError(
            f"a reliable radio contradicts losses = {losses}; remove one of them, or choose the"
            " radio silent or detected"
        )
    return Radio(kind, 0)


def parse_radio(text: str, has_rates: bool = False) -> Radio:
    """Parse "reliable", "detected[:N]" or "silent[:N]", or raise UsageError.

    N is the maximum number of losses. `has_rates` says that the user gave loss probabilities
    instead, so only plain "detected" or "silent" is accepted.
    """
    if has_rates:
        if text not in ("detected", "silent"):
            raise UsageError(f"--radio {text!r}: expected detected or silent with rates of loss")
        return Radio(text, 0)
    if text in ASSUMPTIONS["radio"]:
        return Radio(text, 0 if text == "reliable" else None)
    kind, _, number = text.partition(":")
    has_valid_limit = number.isdecimal() and len(number) < 10 and 0 < int(number) <= 1000
    if kind not in ("detected", "silent") or not has_valid_limit:
        raise UsageError(
            f"--radio {text!r}: expected reliable, detected[:N] or silent[:N], where N (1 to 1000)"
            " is the maximum number of lost messages"
        )
    return Radio(kind, int(number))


def budgeted_radio(text: str, losses: int | None) -> Radio:
    """Return the radio for either spelling: "silent:2", or "silent" with 2 `losses`."""
    radio = parse_radio(text)
    if radio.losses and losses not in (None, radio.losses):
        raise UsageError(f"--radio {text} contradicts --losses {losses}")
    return Radio(radio.kind, losses) if radio.losses is None else radio


def split_radio(keywords: dict[str, Any]) -> dict[str, Any]:
    """Return the keyword arguments for `load`, with radio "silent:N" split into "silent" and
    `losses=N`. "detected:N" is split likewise.
    """
    assumptions = keywords.get("assumptions")
    if not isinstance(assumptions, Mapping) or ":" not in str(assumptions.get("radio")):
        return keywords
    radio = budgeted_radio(str(assumptions["radio"]), keywords.get("losses"))
    return keywords | {"assumptions": {**assumptions, "radio": radio.kind}, "losses": radio.losses}
