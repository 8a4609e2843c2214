"""The entry point of `roamcheck`, which restarts Python with a fixed hash seed.

The seed makes the order of sets reproducible, which models with asyncio programs need. Whether a
model has any is known only after importing it, and restarting then would repeat the import's side
effects. So the restart comes first, for every model, before any slow import.
"""

import os
import sys

lazy from roamcheck.checker.support.hash_seed import DEFAULT_SEED, RANDOM, VARIABLE

lazy from .restart import restart_under

# These commands run real servers, where random hashes protect against keys chosen to collide. Every
# other command, including a new one, gets a fixed seed.
UNSEEDED_COMMANDS = ("run", "serve")
ONLY_PRINTING = ("-h", "--help", "--help-all", "--version")  # as the first word, these run no model


def main() -> None:
    """Run the command line. A crash exits with 70, since Python's own 1 would mean "violated".

    This handles what `group.main` cannot, such as a dependency that fails to import. So it relies
    on no other module of ours, not even for the exit codes, and all imports of this file are lazy.
    """
    try:
        launch()
    except KeyboardInterrupt:
        print("interrupted", file=sys.stderr)
        sys.exit(130)
    except Exception as error:
        try:
            sys.excepthook(type(error), error, error.__traceback__)  # shows the module at fault
            print("error: roamcheck could not start; this is not a verdict", file=sys.stderr)
        finally:
            sys.exit(70)


def launch() -> None:
    """Run the command line under the user's hash seed, or else under a fixed one."""
    if sys.argv[1:] and sys.argv[1] not in (*UNSEEDED_COMMANDS, *ONLY_PRINTING):
        seed = os.environ.get(VARIABLE) or DEFAULT_SEED
        if seed == RANDOM:  # drawn here, so that traces can record it
            seed = str(int.from_bytes(os.urandom(4)))
        restart_under(seed)
    try:
        from . import group  # here, to tell an exit while it loads from that of a command
    except SystemExit as error:  # its code could be taken for a verdict
        raise ImportError("a dependency has called sys.exit") from error
    group.main()
