"""Observe what a call does, so that the contract tests can compare two calls."""

import re
from contextlib import chdir
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from roamcheck.nodes.errors import Interruption
from support.lazy_names import patch_everywhere

FOLDER = Path(__file__).parents[1] / "contract" / "models"
MODELS = {"scenario": FOLDER / "tiny.toml", "network": FOLDER / "tiny.py"}
MUTANT = "tr19-1-l14-no-match"

# Where an option must arrive if, by design, it does not change the result.
ENGINE = "roamcheck.checker.engines.auto.explore"
SAMPLER = "roamcheck.checker.hunts.sampling.search.Sampler"

VOLATILE = re.compile(
    r"""[\d.]+\ s\b | "seconds":\ ?[\d.e-]+ | \d+\.\d+$ | [\d,]+\ states/s
    | deadline=[\d.]+ | 0x[0-9a-f]+ | http://\S+ | /tmp\w{8}\b
    | options=\{.*?\}  # all of a command's options, whether it uses them or not
    """,
    re.VERBOSE | re.MULTILINE,
)


class Intercepted(Interruption):
    """Ends a call at the intercepted function."""


def intercept(*args, **keywords):
    raise Intercepted(args, keywords)


def observe(call, until=None):
    """Run `call` in an empty folder; return its result and its files' names, without timings.

    With `until`, the dotted name of a function, return the arguments that it gets instead.
    """
    with TemporaryDirectory() as folder, chdir(folder):
        try:
            # An interception cannot be seen in a forked process.
            with pytest.MonkeyPatch.context() as patch:
                if until:
                    patch_everywhere(patch, until, intercept)
                patch.setattr("roamcheck.checker.support.forks.CAN_FORK", not until)
                result = call()
        except Intercepted as arguments:
            return VOLATILE.sub("", str(arguments))
        assert until is None, f"{until} was not called: {result}"
        files = sorted(str(path) for path in Path().rglob("*") if path.suffix != ".parquet")
        return VOLATILE.sub("", f"{result}\n{files}")
