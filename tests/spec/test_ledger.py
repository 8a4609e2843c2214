"""Every line of a published algorithm has exactly one tag, or a reason in NOT_MODELLED."""

import itertools
import re
from collections import Counter

import pytest

from roamcheck.checker.papers.coverage.instrumentation import (
    LineRange,
    source,
    tags,
    transcribed_ranges,
)
from roamcheck.spec.protocols import ALGORITHMS

PRINTED = {  # the algorithms as printed, with their first and last line
    "TR19 Alg. 1": (1, 34),
    "TR19 Alg. 2": (35, 48),
    "TR19 Alg. 3": (1, 27),
    "TR19 Alg. 4": (1, 26),
    "TR19 Alg. 5": (1, 12),
    "TR19 Alg. 6": (13, 47),
    "TR19 Alg. 7": (48, 63),
    "RP16 Alg. 1": (1, 15),
    "RP16 Alg. 2": (1, 29),
    "RP16 Alg. 3": (30, 52),
    "WN23 Alg. 1": (1, 38),
    "WN23 Alg. 2": (39, 56),
    "WN23 Alg. 3": (57, 72),
    "WN23 Alg. 4": (73, 115),
    "WN23 Alg. 5": (116, 138),
    "MFTR Alg. 1": (1, 20),
    "MFTR Alg. 2": (21, 32),
    "MFTR Alg. 3": (33, 71),
    "MFTR Alg. 4": (72, 96),
}
MODULES = {
    claim.algorithm: (module, claim)
    for module in ALGORITHMS
    for claim in transcribed_ranges(module)
}
NOT_MODELLED_KEY = re.compile(r"(?:(WN23) )?(\d+)(?:–(\d+))?")


def tagged(module: str, span: LineRange) -> list[int]:
    """Return the algorithm's tagged line numbers, once per tag."""
    return [
        line
        for printed in tags(module).values()
        for tag in printed
        if tag.paper == span.paper
        for line in range(tag.first, tag.last + 1)
    ]


def not_modelled(module: str, span: LineRange) -> list[int]:
    """Return the algorithm's line numbers that NOT_MODELLED lists."""
    lines: list[int] = []
    for key in ALGORITHMS[module].NOT_MODELLED:
        match = NOT_MODELLED_KEY.fullmatch(key)
        assert match, key
        if (match[1] or transcribed_ranges(module)[0].paper) == span.paper:
            lines += range(int(match[2]), int(match[3] or match[2]) + 1)
    return lines


def test_every_published_algorithm_has_a_source_module() -> None:
    assert {name: (span.first, span.last) for name, (_, span) in MODULES.items()} == PRINTED


@pytest.mark.parametrize("algorithm", PRINTED)
def test_every_pseudocode_line_is_cited_once_in_code_or_listed_as_not_modelled(
    algorithm: str,
) -> None:
    module, span = MODULES[algorithm]
    accounted = Counter(tagged(module, span) + not_modelled(module, span))
    first, last = PRINTED[algorithm]
    assert accounted == Counter(range(first, last + 1))


def test_every_unmodelled_pseudocode_line_has_a_reason() -> None:
    reasons = {
        (name, key): reason
        for name, module in ALGORITHMS.items()
        for key, reason in getattr(module, "NOT_MODELLED", {}).items()
    }
    assert reasons
    assert all(reasons.values())


def test_modules_without_pseudocode_have_no_line_number_comments() -> None:
    assert [module for module in ALGORITHMS if not transcribed_ranges(module)] == [
        "single_matching",
        "clients",
        "returns",
    ]
    assert "# l." not in source("clients") + source("returns") + source("single_matching")


def test_all_pseudocode_line_number_comments_are_well_formed() -> None:
    for module in ALGORITHMS:
        candidates = [
            line
            for line, text in enumerate(source(module).splitlines(), 1)
            if re.search(r"#.*\bl\.\s*\d", text)
        ]
        assert candidates == list(tags(module))


def test_pseudocode_line_number_comments_follow_the_order_of_the_paper() -> None:
    """The exceptions are lookups that Python must do before the guard that uses them."""
    swapped = {
        "TR19 Alg. 1": [(18, 17), (30, 29)],
        "TR19 Alg. 4": [(22, 21)],
        "RP16 Alg. 2": [(26, 25)],
    }
    for algorithm, (module, span) in MODULES.items():
        if span.paper != "WN23":
            firsts = [printed[0].first for printed in tags(module).values()]
            assert [
                pair for pair in itertools.pairwise(firsts) if pair[0] > pair[1]
            ] == swapped.get(algorithm, [])
