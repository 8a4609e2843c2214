"""Entry point of `python -m roamcheck`."""

from roamcheck.app.cli import main

if __name__ == "__main__":
    main()
