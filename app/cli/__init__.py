"""The `roamcheck` command. No other package imports click or rich.

`launcher.py` starts the process, and `group.py` dispatches to a subcommand in `commands/`. The
subcommands parse their input with `options/`, and print with `reporter.py` and `terminal/`.
"""


def main() -> None:
    """Run the command line. Any error becomes one line on standard error and an exit code."""
    from . import group  # only now, since `launcher.py` may first restart the process

    group.main()
