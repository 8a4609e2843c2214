"""The `roamcheck` command. No other package imports click.

`launcher.py` starts the process, and `group.py` dispatches to a subcommand in `commands/`. The
subcommands parse their input with `options/`, and print with `reporter.py` and `terminal/`.
"""

lazy from .group import main as main  # `launcher.py` may first restart the process
