"""Find the programs that some tests need, and that `make` does not install.

Mark such a test with `needs(NAME)`, which also keeps it out of `make check`.
"""

import os
from shutil import which

import pytest

# What `.ci/run` installs, and the commands under which each may be found.
INSTALLED_BY_CI = {
    "chromium": ("chromium", "chromium-browser", "chrome"),
    "mosquitto": ("mosquitto", "/usr/sbin/mosquitto"),  # Debian has that only on root's PATH
    "redis-server": ("redis-server",),
    "spin": ("spin",),
}


def skip_if_named(name):
    """Skip the test if ROAMCHECK_SKIP names the tool."""
    if name in os.environ.get("ROAMCHECK_SKIP", "").replace(",", " ").split():
        pytest.skip(f"ROAMCHECK_SKIP names {name}")


def mark_tlc_rows(items):
    """Mark as `needs` the rows that run TLC. Their fixture gets the jar."""
    for item in items:
        if "tlc_jar" in getattr(item, "fixturenames", ()):
            item.add_marker(pytest.mark.needs)


def find_program(name):
    """Return the program's path, or end the test.

    If CI installs the program, the test fails without it, so that green means that all has run.
    """
    skip_if_named(name)
    for command in INSTALLED_BY_CI.get(name, (name,)):
        if path := which(command):
            return path
    if name in INSTALLED_BY_CI:
        pytest.fail(f"no {name} is on the PATH; install it, or set ROAMCHECK_SKIP={name}")
    pytest.skip(f"needs {name}")
