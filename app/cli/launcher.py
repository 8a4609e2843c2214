"""The entry point of `roamcheck`, which restarts Python with a fixed hash seed.

The seed makes the order of sets reproducible, which models with asyncio programs need. Whether a
model has any is known only after importing it, and restarting then would repeat the import's side
effects. So the restart comes first, for every model, before any slow import.
"""

import os
import sys

from roamcheck.checker.support.hash_seed import DEFAULT_SEED, RANDOM, VARIABLE

from .restart import restart_under

# These commands run real servers, where random hashes protect against keys chosen to collide. Every
# other command, including a new one, gets a fixed seed.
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
