"""The start of the `roamcheck` process, which fixes the order of sets for programs.

Whether a model has programs shows only once it is imported, and a restart would then repeat that
import's effects. So each command that may run programs restarts before it imports anything slow.
"""

import os
import sys

from roamcheck.app.restart import restart_under
from roamcheck.checker.core.support.hash_seed import DEFAULT_SEED, RANDOM, VARIABLE

# Not `run` and `serve`: random hashes protect a real server from keys that are chosen to collide.
SEEDED_COMMANDS = ("check", "explore", "probability", "replay", "report", "search", "sweep")


def main() -> None:
    """Run the command line under the user's hash seed, or else under a fixed one."""
    if sys.argv[1:] and sys.argv[1] in SEEDED_COMMANDS:
        seed = os.environ.get(VARIABLE) or DEFAULT_SEED
        if seed == RANDOM:  # drawn here, so that traces can record it
            seed = str(int.from_bytes(os.urandom(4)))
        restart_under(seed)
    from roamcheck.app import cli

    cli.main()
