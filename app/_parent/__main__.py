"""Entry point of `python -m roamcheck`."""

from roamcheck.app.launcher import main

if __name__ == "__main__":
    main()
