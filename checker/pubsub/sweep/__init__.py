"""What a sweep of TOML scenarios adds to `roamcheck.checker.sweeps`: its axes and columns."""
