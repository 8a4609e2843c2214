"""Comments and pages point to source files that exist."""

import ast
import re
from pathlib import Path

from support.sources import FOLDERS, files_in, source_files

ROOT = Path(__file__).parents[2]
PACKAGES = sorted(FOLDERS.keys() - {"roamcheck", "examples"})
# A name without a folder is often an example, such as `mine.py`, so it is not tested.
POINTER = re.compile(r"`([a-z_]+)(/[a-z_0-9/]+\.(?:py|pxi))`")
# A file or a folder, with or without backquotes. "publish/subscribe" is neither.
FILE = r"(?:\w+/)*[\w-]+\.(?:py|pyi|pyx|pxi|h|md|tla|toml)"
FILE_OR_FOLDER = re.compile(rf"(?<![\w/.-])(?:{FILE}|(?:\w+/)+)(?![\w/])")


def test_each_path_in_backquotes_is_the_end_of_a_real_one() -> None:
    files = (path for _, path in source_files(*PACKAGES, pattern="*"))
    sources = [path for path in files if path.suffix in (".py", ".pxi")]
    real = "".join(f"/{path.relative_to(ROOT).as_posix()}\n" for path in sources)
    readers = [path for path in sources if path.suffix == ".py"]
    readers += [ROOT / "ARCHITECTURE.md", ROOT / "CONTRIBUTING.md", *files_in(ROOT, "docs/**/*.md")]
    pointers = [
        (path, folder + rest)
        for path in readers
        for folder, rest in POINTER.findall(path.read_text(encoding="utf-8"))
        if f"/{folder}/" in real  # and not a folder of a library or of a user
    ]
    assert len(pointers) > 100
    assert [(path, pointer) for path, pointer in pointers if f"/{pointer}\n" not in real] == []


def test_each_file_or_folder_in_the_docstring_of_a_package_exists() -> None:
    files = [path for _, path in source_files(*PACKAGES, pattern="*")]
    files += [*files_in(ROOT, "docs/**/*"), *files_in(ROOT, "tests/**/*")]
    paths = [path.relative_to(ROOT) for path in files if "__pycache__" not in path.parts]
    real = "".join(f"/{path.as_posix()}\n" for path in paths)

    def exists(package: Path, name: str) -> bool:
        if name.endswith("/"):
            return f"/{name}" in real
        if "/" in name:
            return f"/{name}\n" in real
        # Many packages have a `node.py`, so a name without a folder must be in this one.
        return any(package.rglob(name))

    names = [
        (path.parent, name)
        for _, path in source_files(*PACKAGES, pattern="__init__.py")
        for name in FILE_OR_FOLDER.findall(ast.get_docstring(ast.parse(path.read_bytes())) or "")
    ]
    assert len(names) > 100
    assert [(package, name) for package, name in names if not exists(package, name)] == []
