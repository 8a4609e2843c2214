"""The installed distribution has the right version, packages and data files."""

import re
import tomllib
from importlib import metadata, resources
from pathlib import Path

import pytest

import roamcheck
from support.sources import FOLDERS, files_in, source_files

ROOT = Path(__file__).parents[2]
PYPROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
STALE = "the install is older than the sources: run `make install`"


def test_package_version_matches_pyproject_and_installed_metadata() -> None:
    assert roamcheck.__version__ == PYPROJECT["project"]["version"]
    assert metadata.version("roamcheck") == roamcheck.__version__, STALE


def test_the_changelog_has_this_version() -> None:
    changelog = (ROOT / "CHANGELOG.md").read_text(encoding="utf-8")
    assert re.search(rf"^## \[{re.escape(roamcheck.__version__)}\]", changelog, re.MULTILINE)


def test_the_spark_extra_suffices_for_an_enumerated_sweep() -> None:
    extras = PYPROJECT["project"]["optional-dependencies"]
    assert {*extras["guides"], *extras["sweeps"]} < set(extras["spark"])


@pytest.mark.parametrize("name", ["dev", "docs"])
def test_an_extra_of_tools_agrees_with_its_group(name) -> None:
    extra = PYPROJECT["project"]["optional-dependencies"][name]
    assert {*extra} < {*PYPROJECT["dependency-groups"][name]}


def test_the_source_imports_every_required_dependency() -> None:
    """A tool of our own tests, such as a plugin of pytest, must not reach users' environments."""
    files = source_files(*FOLDERS.keys() - {"examples"})
    source = "\n".join(path.read_text(encoding="utf-8") for _, path in files)
    imported = set(re.findall(r"(?m)^ *(?:lazy )?(?:from|import) (\w+)", source))
    required = {re.match(r"[\w-]+", each)[0] for each in PYPROJECT["project"]["dependencies"]}
    assert required - imported == set()


def test_every_source_folder_is_a_package() -> None:
    folders = {path.parent for _, path in source_files(*FOLDERS.keys() - {"examples"})}
    assert [
        str(folder.relative_to(ROOT))
        for folder in sorted(folders)
        if not (folder / "__init__.py").exists()
    ] == []


def test_bundled_scenario_files_are_installed_with_the_package() -> None:
    sources = {path.name for path in files_in(ROOT / "model" / "scenarios", "*.toml")}
    shipped = resources.files("roamcheck.model") / "scenarios"
    installed = (
        {entry.name for entry in shipped.iterdir() if entry.name.endswith(".toml")}
        if shipped.is_dir()
        else set()
    )
    assert installed == sources, STALE


def test_no_top_level_folder_shadows_the_package() -> None:
    assert not (ROOT / "roamcheck").exists()
