"""Machine code is kept, but neither code of other sources nor damaged code is ever run."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from importlib.resources import files
from pathlib import Path
from typing import Any

import pytest

from roamcheck.checker import sources
from roamcheck.checker.engines.compiled.kernels import jit

BELOW = (
    "import sys; sys.path.insert(0, sys.argv[1])\nfrom roamcheck.checker.sources import"
    " digest\nprint(digest('package'))"
)


@pytest.fixture
def place(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """A folder for the machine code of this test."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    jit.cache_folder.cache_clear()
    found = jit.cache_folder()
    assert found is not None
    yield found
    jit.cache_folder.cache_clear()


def double(x: int) -> int:
    return 2 * x


def used() -> tuple[int, Any]:
    """What a loop answers that is made anew, and how often its machine code was found."""
    made = jit.kernel(double)
    return made(21), made.stats.cache_hits


def test_machine_code_is_kept_where_nobody_else_can_write(place: Path) -> None:
    assert place.stat().st_mode & 0o077 == 0
    assert [used()[0], len(used()[1])] == [42, 1]


@pytest.mark.parametrize("suffix", ["nbi", "nbc"])
@pytest.mark.parametrize(
    "harm",
    [lambda _: b"", lambda was: was[:-9], lambda was: was[:99] + b"!" + was[100:]],
    ids=["empty", "short", "changed"],
)
def test_damaged_machine_code_is_made_anew(place: Path, suffix: str, harm: Any) -> None:
    used()
    (file,) = place.glob(f"*.{suffix}")
    sound = file.read_bytes()
    file.write_bytes(harm(sound))
    assert [used()[0], len(used()[1])] == [42, 1]
    assert jit._is_intact(str(file))


def test_a_disk_that_is_full_is_done_without(place: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def full(*_: Any) -> Any:
        raise OSError(28, "No space left on device")

    monkeypatch.setattr(jit._ChecksummedFiles, "_open_for_write", full)
    assert used()[0] == 42
    assert [*place.iterdir()] == []


@pytest.mark.parametrize("shared", [True, False])
def test_without_a_folder_of_ones_own_it_says_so(
    place: Path, shared: bool, monkeypatch: pytest.MonkeyPatch, caplog: Any
) -> None:
    if shared:
        place.chmod(0o777)
    else:
        monkeypatch.setenv("XDG_CACHE_HOME", os.devnull)
    jit.cache_folder.cache_clear()
    assert jit.cache_folder() is None
    assert used()[0] == 42
    with jit.compiling():
        pass
    (line,) = caplog.messages
    assert "no private folder" in line


def test_each_state_of_the_sources_has_a_folder_of_its_own(tmp_path: Path) -> None:
    """As the digest of a package changes with any of its files."""
    told = []
    for change in (None, ("addresses.py", '"=="', '"!="'), ("kernels.py", "SPREAD", "SPREAT")):
        package = tmp_path / str(len(told)) / "package"
        shutil.copytree(
            str(files("roamcheck.checker.engines.compiled.kernels")),
            package,
            ignore=shutil.ignore_patterns("__pycache__"),
        )
        if change is not None:
            text = (package / change[0]).read_text(encoding="utf-8")
            assert change[1] in text
            (package / change[0]).write_text(
                text.replace(change[1], change[2], 1), encoding="utf-8"
            )
        told.append(
            subprocess.run(
                [sys.executable, "-c", BELOW, str(package.parent)],
                capture_output=True,
                text=True,
                check=True,
            ).stdout
        )
    assert len({*told}) == 3
    assert (
        jit.cache_folder() is None
        or sources.digest("roamcheck.checker.engines.compiled.kernels") in jit.cache_folder().name
    )  # type: ignore[union-attr]


def test_user_without_a_home_has_no_folder(monkeypatch: pytest.MonkeyPatch) -> None:
    """As in a container under any number."""
    monkeypatch.delenv("XDG_CACHE_HOME", raising=False)
    monkeypatch.setattr(os.path, "expanduser", lambda path: path)
    assert jit.cache_folder.__wrapped__() is None
