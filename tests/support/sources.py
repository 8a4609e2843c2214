"""The source files of each package, wherever `package-dir` puts them."""

import tomllib
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).parents[2]
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
FOLDERS = {
    name.removeprefix("roamcheck."): ROOT / folder
    for name, folder in PROJECT["tool"]["setuptools"]["package-dir"].items()
}


def source_files(*packages: str, pattern: str = "*.py") -> Iterator[tuple[str, Path]]:
    """Yield each file's name below `roamcheck/`, and its path. An empty package is an error."""
    for package in packages:
        paths = sorted(FOLDERS[package].rglob(pattern))
        assert paths, f"{package} has no sources"
        for path in paths:
            yield f"{package}/{path.relative_to(FOLDERS[package]).as_posix()}", path
