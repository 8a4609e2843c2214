"""`hunt --database` reuses the examples that an earlier release stored."""

from shutil import copytree

from support.commands import roamcheck
from support.stored import SAMPLES

SEARCH = ("hunt", "hunt-there-and-back", "--property", "routing-converged")


def test_search_finds_a_violation_at_once_from_the_database_of_an_earlier_release(tmp_path):
    copytree(SAMPLES / "c5a61bd" / "database", tmp_path / "database")
    one_run = (*SEARCH, "--seeds", 1, "--seed", 3)
    assert roamcheck(*one_run, cwd=tmp_path).returncode in (0, 3)
    assert roamcheck(*one_run, "--database", "database", cwd=tmp_path).returncode == 1
