"""Entry point of `python -m roamcheck`."""

from roamcheck.app.cli.launcher import main

if __name__ == "__main__":
    main()
