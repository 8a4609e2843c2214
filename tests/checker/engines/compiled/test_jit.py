"""Machine code is cached, and stale or damaged code never runs."""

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

from roamcheck.checker.engines.compiled.kernels import jit
from roamcheck.checker.storage import sources

DIGEST_SCRIPT = (
    "import sys; sys.path.insert(0, sys.argv[1])\nfrom roamcheck.checker.storage.sources import"
    " digest\nprint(digest('package'))"
)


@pytest.fixture
def cache_dir(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """Yield an empty kernel cache for this test."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    jit.cache_folder.cache_clear()
    path = jit.cache_folder()
    assert path is not None
    yield path
    jit.cache_folder.cache_clear()


def double(x: int) -> int:
    return 2 * x


def call_fresh_kernel() -> tuple[int, Any]:
    """Return the result and the cache hits of a newly decorated kernel."""
    compiled = jit.kernel(double)
    return compiled(21), compiled.stats.cache_hits


def test_jit_machine_code_is_cached_in_a_private_folder(cache_dir: Path) -> None:
    assert cache_dir.stat().st_mode & 0o077 == 0
    assert [call_fresh_kernel()[0], len(call_fresh_kernel()[1])] == [42, 1]


@pytest.mark.parametrize("suffix", ["nbi", "nbc"])
@pytest.mark.parametrize(
    "damage",
    [lambda _: b"", lambda was: was[:-9], lambda was: was[:99] + b"!" + was[100:]],
    ids=["empty", "short", "changed"],
)
def test_damaged_jit_cache_is_recompiled(cache_dir: Path, suffix: str, damage: Any) -> None:
    call_fresh_kernel()
    (file,) = cache_dir.glob(f"*.{suffix}")
    intact = file.read_bytes()
    file.write_bytes(damage(intact))
    assert [call_fresh_kernel()[0], len(call_fresh_kernel()[1])] == [42, 1]
    assert jit._is_intact(str(file))


def test_jit_kernel_runs_when_the_cache_disk_is_full(
    cache_dir: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def full(*_: Any) -> Any:
        raise OSError(28, "No space left on device")

    monkeypatch.setattr(jit._ChecksummedFiles, "_open_for_write", full)
    assert call_fresh_kernel()[0] == 42
    assert [*cache_dir.iterdir()] == []


@pytest.mark.parametrize("shared", [True, False])
def test_missing_private_jit_cache_folder_is_reported(
    cache_dir: Path, shared: bool, monkeypatch: pytest.MonkeyPatch, caplog: Any
) -> None:
    if shared:
        cache_dir.chmod(0o777)
    else:
        monkeypatch.setenv("XDG_CACHE_HOME", os.devnull)
    jit.cache_folder.cache_clear()
    assert jit.cache_folder() is None
    assert call_fresh_kernel()[0] == 42
    with jit.compiling():
        pass
    (line,) = caplog.messages
    assert "no private cache folder" in line


def test_editing_any_kernel_source_changes_the_jit_cache_folder(tmp_path: Path) -> None:
    digests = []
    for change in (None, ("addresses.py", '"=="', '"!="'), ("expand.py", "MISS = -1", "MISS = -9")):
        package = tmp_path / str(len(digests)) / "package"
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
        digests.append(
            subprocess.run(
                [sys.executable, "-c", DIGEST_SCRIPT, str(package.parent)],
                capture_output=True,
                text=True,
                check=True,
            ).stdout
        )
    assert len({*digests}) == 3
    assert (
        jit.cache_folder() is None
        or sources.digest("roamcheck.checker.engines.compiled.kernels") in jit.cache_folder().name
    )  # type: ignore[union-attr]


def test_user_without_a_home_has_no_jit_cache_folder(monkeypatch: pytest.MonkeyPatch) -> None:
    """This happens in containers that run under an arbitrary user id."""
    monkeypatch.delenv("XDG_CACHE_HOME", raising=False)
    monkeypatch.setattr(os.path, "expanduser", lambda path: path)
    assert jit.cache_folder.__wrapped__() is None
