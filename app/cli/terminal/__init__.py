"""The output that commands share: reports, log messages, `--json` and what to run next."""
