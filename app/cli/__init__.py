"""The `roamcheck` command. No other package imports click or rich.

`launcher.py` starts the process, and `group.py` dispatches to one of `commands/`. These share
`options/` for their input, and `reporter.py` and `terminal/` for their output.
"""


def main() -> None:
    """Run the command line. Any error becomes one line on standard error and an exit code."""
    from . import group  # only now, since `launcher.py` may first restart the process

    group.main()
