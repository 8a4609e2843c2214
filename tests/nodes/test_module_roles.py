"""The barrier grants I/O by a module's name, so a move must not change who has it."""

from importlib.util import find_spec
from pkgutil import iter_modules

import pytest

from roamcheck.checker import counterexamples, papers
from roamcheck.nodes.guards.barrier import IO_MODULES, MODEL_PACKAGES


@pytest.mark.parametrize("name", [*IO_MODULES, *MODEL_PACKAGES])
def test_each_name_is_that_of_a_module(name):
    # A folder of leftover bytecode would have a spec too, but no file.
    assert find_spec(name.removesuffix(".")).has_location


def parts_that_may_use_files(package):
    """Return the package's parts that have the permission, or contain a module that has it."""
    prefix = f"{package.__name__}."
    names = (prefix + each.name for each in iter_modules(package.__path__))
    granted = [*(name for name in names if name.startswith(IO_MODULES)), *IO_MODULES]
    return {name.removeprefix(prefix).split(".")[0] for name in granted if name.startswith(prefix)}


def test_of_the_papers_only_the_enumeration_and_reach_may_use_files():
    assert parts_that_may_use_files(papers) == {"enumeration", "reach"}


def test_of_the_counterexamples_only_the_traces_may_use_files():
    assert parts_that_may_use_files(counterexamples) == {"traces"}
