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


def files_in(folder: Path, pattern: str) -> list[Path]:
    """Return the files that match a glob. None is an error, or a test would pass after a move."""
    paths = sorted(path for path in folder.glob(pattern) if path.is_file())
    assert paths, f"{folder} has no {pattern}"
    return paths


def source_files(*packages: str, pattern: str = "*.py") -> Iterator[tuple[str, Path]]:
    """Yield each file's name below `roamcheck/`, and its path. An empty package is an error."""
    for package in packages:
        # Leftover bytecode may match the pattern, so look for Python files too.
        files_in(FOLDERS[package], "*.py")
        for path in files_in(FOLDERS[package], f"**/{pattern}"):
            yield f"{package}/{path.relative_to(FOLDERS[package]).as_posix()}", path
