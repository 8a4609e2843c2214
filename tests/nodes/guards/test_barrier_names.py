"""The barrier grants I/O by a module's name, so a move must not change who has it."""

from importlib.util import find_spec
from pkgutil import iter_modules

import pytest

from roamcheck.checker import papers
from roamcheck.nodes.guards.barrier import IO_MODULES, MODEL_PACKAGES


@pytest.mark.parametrize("name", [*IO_MODULES, *MODEL_PACKAGES])
def test_each_name_is_that_of_a_module(name):
    # A folder of leftover bytecode would have a spec too, but no file.
    assert find_spec(name.removesuffix(".")).has_location


def test_of_the_papers_only_the_enumeration_and_reach_may_use_files():
    parts = (each.name for each in iter_modules(papers.__path__))
    granted = {part for part in parts if f"{papers.__name__}.{part}".startswith(IO_MODULES)}
    assert granted == {"enumeration", "reach"}
