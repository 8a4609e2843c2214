"""Comments and pages point to source files that exist."""

import re
from pathlib import Path

from support.sources import FOLDERS, files_in, source_files

ROOT = Path(__file__).parents[2]
PACKAGES = sorted(FOLDERS.keys() - {"roamcheck", "examples"})
# A name without a folder is often an example, such as `mine.py`, so it is not tested.
POINTER = re.compile(r"`([a-z_]+)(/[a-z_0-9/]+\.(?:py|pxi))`")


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
