"""A Python whose containers differ from the expected C structs is refused."""

import inspect

import pytest

from roamcheck.nodes.errors import ModelError
from roamcheck.programs.globals import containers


@pytest.mark.parametrize(
    ("right", "wrong"),
    [
        ("= 0, 2, 3", "= 0, 3, 2"),
        ("slice(DICT_KEYS, 10)", "slice(DICT_KEYS, 9)"),
        ("slice(3)", "slice(2)"),
        ("slice(6)", "slice(5)"),
        ("= 3, 6, 22", "= 3, 5, 22"),
        ("= 3, 6, 22", "= 3, 6, 20"),
        ("= 3, 6, 22", "= 3, 6, 99"),
    ],
)
def test_a_misplaced_field_is_refused_on_import(right: str, wrong: str) -> None:
    with pytest.raises(ModelError, match="unknown layout; use the standard"):
        exec(inspect.getsource(containers).replace(right, wrong), {})
