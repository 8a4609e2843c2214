"""The start of the `roamcheck` process, which fixes the order of sets for programs.

Whether a model has programs shows only once it is imported, and a restart would then repeat that
import's effects. So a command restarts before it imports anything slow.
"""

import os
import sys

from roamcheck.checker.support.hash_seed import DEFAULT_SEED, RANDOM, VARIABLE

from .restart import restart_under

# Random hashes protect a real server from keys that are chosen to collide. Only the exceptions are
# listed, so that a new command cannot be forgotten.
UNSEEDED_COMMANDS = ("run", "serve")


def main() -> None:
    """Run the command line under the user's hash seed, or else under a fixed one."""
    if sys.argv[1:] and sys.argv[1] not in UNSEEDED_COMMANDS:
        seed = os.environ.get(VARIABLE) or DEFAULT_SEED
        if seed == RANDOM:  # drawn here, so that traces can record it
            seed = str(int.from_bytes(os.urandom(4)))
        restart_under(seed)
    from . import group

    group.main()
