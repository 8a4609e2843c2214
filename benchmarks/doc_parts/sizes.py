"""The table of sizes in ARCHITECTURE.md."""

from collections import Counter
from pathlib import Path

from doc_parts.tables import table
from support.code_lines import code_lines
from support.sources import FOLDERS, ROOT, source_files

# A file counts for the first folder that contains it.
PARTS = {
    "The papers and sweeps": ("spec", "model/papers", "checker/papers", "checker/sweeps"),
    "One check": ("model", "checker/core", "checker/counterexamples", "checker/engines"),
    "Other searches": ("checker/hunts", "checker"),
    "Nodes and hot loops": ("nodes", "native"),
    "Interfaces": ("app",),
    "Extensions": tuple(
        f"extensions/{name}" for name in ("programs", "pubsub", "simulator", "server")
    ),
}
FOLDERS_IN_ORDER = [folder for folders in PARTS.values() for folder in folders]
NATIVE_SUFFIXES = (".pyx", ".pxi", ".pxd", ".h")


def lines_of(path: Path) -> int:
    if path.suffix in NATIVE_SUFFIXES:  # Python cannot parse these, so their docstrings count
        lines = path.read_text(encoding="utf-8").splitlines()
        return sum(line.strip()[:1] not in ("", "#") for line in lines)
    return code_lines(path) if path.suffix == ".py" else 0


def label(folder: str) -> str:
    has_listed_part = any(other.startswith(f"{folder}/") for other in FOLDERS_IN_ORDER)
    return f"the rest of `{folder}/`" if has_listed_part else f"`{folder}/`"


def size_table() -> str:
    """Return each folder's lines of code, in thousands so that few commits change the table."""
    sizes: Counter[str] = Counter()
    for _, path in source_files(*FOLDERS.keys() - {"roamcheck", "examples"}, pattern="*.*"):
        folder = next(each for each in FOLDERS_IN_ORDER if path.is_relative_to(ROOT / each))
        sizes[folder] += lines_of(path)
    assert all(sizes[folder] for folder in FOLDERS_IN_ORDER), f"a folder has no code: {sizes}"
    rows = [
        (part if folder == folders[0] else "", label(folder), round(sizes[folder] / 1000))
        for part, folders in PARTS.items()
        for folder in folders
    ]
    return table(("Part", "Folder", "Thousands of lines"), rows, left=2)
