"""setup.py finds a compiler, compiles once, and survives a failure unless told otherwise."""

import os
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
BUILD_WHEEL = "from setuptools import build_meta; build_meta.build_wheel('dist')"
REQUIREMENTS = "import setup; print(*setup.compiler_requirements())"

pytestmark = pytest.mark.needs("cc")


@pytest.fixture
def project(tmp_path):
    """A project with the real build script and a tiny extension."""
    (tmp_path / "native").mkdir()
    shutil.copy(ROOT / "setup.py", tmp_path)
    shutil.copy(ROOT / "native/sources.py", tmp_path / "native")
    (tmp_path / "native/extension.pyx").write_text("ANSWER = 42\n")
    shutil.copy(ROOT / "native/compiled_scans.pyx", tmp_path / "native")
    (tmp_path / "native/scans.py").write_text("ANSWER = 42\n")
    (tmp_path / "pyproject.toml").write_text(
        '[project]\nname = "roamcheck"\nversion = "1"\n[tool.setuptools]\n'
        'packages = ["roamcheck.native"]\npackage-dir = { "roamcheck.native" = "native" }\n'
    )
    return tmp_path


def run(project, code, **variables):
    environment = os.environ | {"ROAMCHECK_EXTENSION": "", "CFLAGS": "-O0"} | variables
    command = [sys.executable, "-c", code]
    return subprocess.run(command, cwd=project, env=environment, capture_output=True, text=True)


def build_wheel(project):
    """Return the names of the compiled modules in the wheel."""
    process = run(project, BUILD_WHEEL)
    assert process.returncode == 0, process.stderr
    (wheel,) = project.glob("dist/*.whl")
    with zipfile.ZipFile(wheel) as archive:
        return {
            Path(name).name.split(".")[0] for name in archive.namelist() if name.endswith(".so")
        }


def test_zig_is_requested_only_without_a_compiler(project):
    assert run(project, REQUIREMENTS).stdout == "\n"
    assert run(project, REQUIREMENTS, PATH=str(project), CC="").stdout.startswith("ziglang")
    assert run(project, REQUIREMENTS, PATH=str(project), ROAMCHECK_EXTENSION="none").stdout == "\n"


@pytest.mark.slow
def test_a_build_is_reused_until_its_sources_change(project):
    assert build_wheel(project) == {"extension", "compiled_scans"}
    scans, extension = sorted(project.glob("build/extension/*/*.so"))
    compiled_at = extension.stat().st_mtime_ns
    (project / "native/added.py").touch()
    (project / "native/scans.py").write_text("ANSWER = 43\n")
    assert build_wheel(project) == {"extension", "compiled_scans"}
    assert extension.stat().st_mtime_ns == compiled_at
    assert not scans.exists()

    (project / "native/extension.pyx").write_text("not Cython at all\n")
    assert build_wheel(project) == {"compiled_scans"}
    process = run(project, BUILD_WHEEL, ROAMCHECK_EXTENSION="required")
    assert process.returncode != 0
    assert "cannot build roamcheck.native.extension" in process.stderr
