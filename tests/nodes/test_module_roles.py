"""Roles are given by a module's name, so a move must not change who has one."""

import re
from importlib.util import find_spec
from pkgutil import iter_modules

import pytest

from roamcheck.checker import counterexamples, papers
from roamcheck.nodes import module_roles
from roamcheck.nodes.module_roles import IO_MODULES, OWN_PACKAGES, PUBSUB
from support.sources import FOLDERS, source_files

ROLES = [value for name, value in vars(module_roles).items() if name.isupper()]
NAMES = {name for role in ROLES for name in ([role] if isinstance(role, str) else role)}
PACKAGES = FOLDERS.keys() - {"roamcheck", "examples"}
# A name that is imported fails by itself if it is wrong.
SPELLED_OUT = re.compile(
    rf'(?<!import_module\()(?<!files\()(?<!help\()(?<!import_module\(f)"roamcheck\.({"|".join(PACKAGES)})'
)


@pytest.mark.parametrize("name", sorted(NAMES))
def test_each_name_is_that_of_a_module(name):
    # A folder of leftover bytecode would have a spec too, but no file.
    assert find_spec(name.removesuffix(".")).has_location


def test_each_package_has_a_role():
    assert {*OWN_PACKAGES, PUBSUB} == {f"roamcheck.{name}." for name in PACKAGES}


def test_no_other_file_spells_out_the_name_of_a_module():
    texts = ((name, path.read_text(encoding="utf-8")) for name, path in source_files(*PACKAGES))
    assert {name for name, text in texts if SPELLED_OUT.search(text)} == {
        "nodes/module_roles.py",
        "spec/own.py",  # its code is a part of the digests of variants
    }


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
