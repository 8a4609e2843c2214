"""Count the mutants of the specified protocols that CI's comparison with TLC notices.

    make check-formal && .venv/bin/python benchmarks/formal_mutants.py

A mutant counts if `modular`, `mft-pubsub` or `mft-pubsub-r` can call the function that it changes.
It is noticed if its state graph differs from TLC's in one of the cases, or if a handler raises.
"""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "tests"))

from formal import tlc
from formal.case import MODULAR, PUBLISHED, REPAIR
from formal.lines import executed
from formal.selection import CI_CASES
from formal.walk import difference
from roamcheck.checker.papers.coverage.instrumentation import function_spans
from roamcheck.checker.papers.mutants import MUTANTS, apply, lines_of, protocols_of

GROUPS = {"Algorithms 1-7": {MODULAR, PUBLISHED}, "the repair": {REPAIR}}


def executing(mutant, cases):
    """Return the cases that call the mutated function. No other case can notice the mutant."""
    spans = [range(first, last + 1) for first, last in function_spans(mutant.module).values()]
    changed = {*lines_of(mutant)}
    lines = {(mutant.module, line) for span in spans if changed & {*span} for line in span}
    return [case for case in cases if lines & executed(case)]


def first_noticing(mutant, graphs):
    """Return the smallest case in which the mutant differs from TLC, or None."""
    algorithms = apply(mutant.name)
    for case in sorted(executing(mutant, graphs), key=lambda case: len(graphs[case].facts)):
        try:
            if difference(case, graphs[case], algorithms):
                return case
        except Exception:  # the test would fail with this error
            return case
    return None


def report(graphs):
    # Otherwise a difference of the unchanged handlers would count for every mutant.
    if unequal := [str(case) for case, graph in graphs.items() if difference(case, graph)]:
        sys.exit(f"roamcheck differs from TLC without a mutant: {', '.join(unequal)}")
    for title, protocols in GROUPS.items():
        own = {case: graph for case, graph in graphs.items() if case.protocol in protocols}
        mutants = [each for each in MUTANTS.values() if protocols & {*protocols_of(each)}]
        survivors = [each for each in mutants if first_noticing(each, own) is None]
        print(f"{title}: {len(mutants) - len(survivors)} of {len(mutants)} mutants are noticed")
        for each in survivors:
            note = "" if executing(each, own) else " (no case calls the function)"
            print(f"  {each.name}: {each.description}{note}", flush=True)


if __name__ == "__main__":
    report(tlc.graphs(CI_CASES))
