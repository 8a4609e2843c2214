"""Correct models pass without a doubt, in whatever style of Python they are written.

The models in `styles/` were written from the tutorial and the guides, without a look at the guards.
Do not adapt one to a guard: a refusal or a warning here is one that a user would get.
"""

from pathlib import Path

import pytest

from support.commands import roamcheck
from support.tables import sample

MODELS = sorted(Path(__file__).with_name("styles").glob("*/*.py"))


@pytest.mark.parametrize("path", sample(MODELS, rows=5, seed=2), ids=lambda path: path.stem)
def test_a_correct_model_passes(path):
    result = roamcheck("check", f"{path}:model")
    assert result.returncode == 0, result.stdout + result.stderr
