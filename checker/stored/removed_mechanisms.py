"""Read the 18 former readings of `mft-pubsub-r`, which stored scenarios and traces may have.

With the value "taken-out", each removes one mechanism of the repair. With "in", it does nothing.
Mutants have replaced them, but a mutant saves no trace, so an old trace cannot be translated.

A mechanism is removed by editing the source of the algorithms. An edit must not add or remove a
line. This keeps line numbers valid for coverage, and lets edits be combined.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from roamcheck.model.papers.scenario.tables import Table
from roamcheck.spec.readings import TAKEN_OUT

Edit = tuple[str, str, str]  # module, original text (every occurrence), replacement

TURNS = "mftr_alg1_turns"
EVENTS = "mftr_alg2_events"
FILTERS = "mftr_alg3_filters"
LINKS = "mftr_alg4_links"

KEEP_FAILED_HOP: Edit = (TURNS, "if y == z:  # l.19", "if False:  # l.19")
# If "base-number" or "hop-outlives-filters" is removed, filters can arrive for a subscriber that
# the broker does not know. These edits register the subscriber first.
REGISTER = "i = i.with_direction(s, i.direction(s) or LOST); "
REGISTER_UNKNOWN: tuple[Edit, ...] = (
    (FILTERS, "i = apply_change(i, m)", f"{REGISTER}i = apply_change(i, m)"),
    (FILTERS, "i = i.with_filters(s, m.filters)", f"{REGISTER}i = i.with_filters(s, m.filters)"),
)

EDITS: dict[str, tuple[Edit, ...]] = {
    "pub-targets": (
        (
            EVENTS,
            "m.targets, z, rules)",
            "[*filter(lambda s: i.direction(s) != z, matched(i, m.event, rules))], z, rules)",
        ),
    ),
    "home-refuses": ((TURNS, "i.is_home(s) and t <= i.arrival(s)", "False"),),
    "home-answers": ((TURNS, "(Send(z, Turn((Numbered(s, i.arrival(s)),))),)", "()"),),
    "fallen-is-lost": (KEEP_FAILED_HOP,),
    "greet-first": ((FILTERS, "greeted(i)", "i.neighbours"),),
    "lost-in-o": (KEEP_FAILED_HOP, (LINKS, "y is None or not i.is_up(y)", "y == b_o")),
    "o-to-host": ((LINKS, "i.with_direction(s, b_n)", "i"),),
    "host-claims": ((LINKS, "s not in named", "False"),),
    "host-accepts": (
        (TURNS, "import JOINER", "import HOST, JOINER"),
        (TURNS, "i.role(z) == JOINER", "(i.role(z) == JOINER or i.role(z) == HOST)"),
    ),
    "joiner-ignores": ((TURNS, "i.role(z) == JOINER", "False"),),
    "bmig-notes": (
        (FILTERS, "i.with_direction(s, LOST)", "i.with_direction(s, z)"),
        (LINKS, "i.direction(s) is None", "False"),
    ),
    "reroot-is-nothing": (),  # no edit: `model/papers/moves.py` implements this removal
    "hop-outlives-filters": (
        *REGISTER_UNKNOWN,
        (FILTERS, "Reaction(i, (*turns, *flooded))", "Reaction(drop(i, s), (*turns, *flooded))"),
        (FILTERS, "i.is_home(s):", "(i.is_home(s), i := drop(i, s))[0]:"),
        (
            FILTERS,
            "NOT_MODELLED:",
            "drop = lambda i, s: i if i.filters(s) else i.without_direction(s); NOT_MODELLED:",
        ),
    ),
    "base-number": (*REGISTER_UNKNOWN, (FILTERS, "m.base != i.number(s)", "False")),
    "second-filters": (
        (FILTERS, "sends.append(Send(s, Filters(i.filters(s), t=i.number(s))))", "pass"),
    ),
    "bmig-numbers": ((LINKS, "sorted((*m.children, *m.others))", "()"),),
    "return-routed": (
        (EVENTS, "NOT_MODELLED:", "from functools import reduce; NOT_MODELLED:"),
        (
            EVENTS,
            "route(i, m.event, S, y, rules)",
            "Reaction(reduce(lambda i, s: i.enqueued(m.event, s), S, i))",
        ),
    ),
    "flush-at-turn": ((TURNS, "flush(i, s)", "(z == s and flush(i, s) or (i, ()))"),),
}
READINGS: dict[str, tuple[str, ...]] = dict.fromkeys(EDITS, ("in", TAKEN_OUT))


def named_in(text: str) -> dict[str, tuple[str, ...]]:
    """Return the former readings that a scenario names, so that no error suggests the others."""
    return {name: values for name, values in READINGS.items() if name in text}


def split[T](readings: Mapping[str, T]) -> tuple[dict[str, T], frozenset[str]]:
    """Return the stored readings that still exist, and the mechanisms that the others take out."""
    current = {name: value for name, value in readings.items() if name not in READINGS}
    return current, frozenset(name for name in READINGS if readings.get(name) == TAKEN_OUT)


def split_table(table: Table) -> tuple[dict[str, object], frozenset[str]]:
    """Do as `split`, for a trace's header. Raises FieldError if a former reading is invalid."""
    former = {name: table.choice(name, values, "in") for name, values in READINGS.items()}
    return split({**table.data, **former})


def edited(module: str, text: str, removed: Collection[str]) -> str:
    """Return the source `text` of `module` with the edits of the `removed` mechanisms."""
    # Mechanisms may share an edit, which must be applied only once.
    edits = dict.fromkeys(edit for name in EDITS if name in removed for edit in EDITS[name])
    for target, original, replacement in edits:
        if target == module:
            assert original in text, f"{module} no longer contains {original!r}"
            text = text.replace(original, replacement)
    return text
