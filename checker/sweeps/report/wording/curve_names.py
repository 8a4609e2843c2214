"""Name the curves of a sweep's figure, and the rows of its table, after their configurations."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from roamcheck.checker.papers.variants.parameters import name_part
from roamcheck.checker.sweeps.plans.hunts.bases import original_number
from roamcheck.checker.sweeps.plans.several import USUAL_NAME
from roamcheck.checker.sweeps.schema import Row


def protocol_names(entries: Iterable[Row]) -> dict[str, str]:
    """Map each label to a name without its base protocol: "mine" for "base+mine".

    If that would make any two names equal, all labels stay in full.
    """
    short = {}
    for row in entries:
        own = row["protocol"] if row.get("is_model") else row["protocol"].split("+", 1)[-1]
        if own == USUAL_NAME:
            own = row["protocol"]
        short[row["label"]] = row["label"].replace(row["protocol"], own, 1)
    return short if len({*short.values()}) == len(short) else {label: label for label in short}


def drawn_curves(entries: Sequence[Row], names: Sequence[str]) -> dict[str, str]:
    """Map the name of each curve to draw to its legend. `names` has each entry's curve.

    Curves that differ only in readings that their protocol ignores are drawn once, under the
    words that all their names share.
    """
    shared: dict[str, list[str]] = {}
    for number, name in enumerate(names):
        original = names[original_number(entries, number)]
        words = name.split(" ")
        shared[original] = [word for word in shared.get(original, words) if word in words]
    return {name: " ".join(words) or name for name, words in shared.items()}


def without_params(curve: str, own: Mapping[str, str], params: Iterable[str]) -> str:
    for key in filter(own.__contains__, params):
        curve = curve.replace(name_part(key, own[key]), "", 1)
    return curve
