"""Compare roamcheck with TLC on scenarios, and print the shortest run that only one of them has.

python tests/formal/compare.py --protocol mft-pubsub-r client-then-broker my.toml
"""

import argparse
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1]))  # as under pytest

from formal import tlc
from formal.case import MODULES, PUBLISHED, Case
from formal.translator import WORLDS, UnspecifiedError
from formal.walk import difference


def main(arguments=None):
    """Return 0 if the checkers agree in all cases, and 1 otherwise."""
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("scenarios", nargs="+", metavar="SCENARIO")
    parser.add_argument("--protocol", choices=MODULES, default=PUBLISHED)
    parser.add_argument("--world", choices=WORLDS, help="default: both")
    parser.add_argument("--reading", action="append", default=[], metavar="NAME=VALUE")
    options = parser.parse_args(arguments)
    readings = tuple(each.partition("=")[::2] for each in options.reading)
    worlds = [options.world] if options.world else WORLDS
    cases = [Case(s, options.protocol, w, readings) for s in options.scenarios for w in worlds]
    try:
        graphs = tlc.graphs(cases)
    except (OSError, UnspecifiedError, tlc.TlcError) as error:
        parser.exit(2, f"{error}\n")
    differences = 0
    for case, graph in graphs.items():
        found = difference(case, graph)
        print(f"{case}: TLC has {len(graph.facts)} states and {graph.transitions} transitions")
        print(found or "  roamcheck has the same")
        differences += found is not None
    return 1 if differences else 0


if __name__ == "__main__":
    sys.exit(main())
