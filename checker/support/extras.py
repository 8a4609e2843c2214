"""Tell the user how to install an optional dependency (an *extra*).

roamcheck is not on PyPI, so `pip install roamcheck` could fetch a stranger's package. A hint
therefore names the place that roamcheck was installed from (`direct_url.json`, PEP 610). Failing
that, it lists the extra's own packages.
"""

from __future__ import annotations

import json
import re
import sys
from importlib.util import find_spec
from pathlib import Path
from typing import Literal
lazy from importlib import metadata
lazy from importlib.metadata import Distribution
lazy from urllib.parse import urlsplit
lazy from urllib.request import url2pathname

from roamcheck.nodes.errors import EngineSetupError, require_ctypes

from .windows import program_command

Extra = Literal["guides", "sweeps", "spark"]
# The module that shows that an extra is installed.
EXTRA_MODULES = {"guides": "z3", "sweeps": "pyarrow", "spark": "pyspark"}


def require_z3(feature: str) -> None:
    """Raise EngineSetupError, with installation instructions, if Z3 is missing."""
    if find_spec("z3") is None:
        raise EngineSetupError(f"{feature} needs Z3; install it: {install_hint('guides')}")
    require_ctypes(f"for {feature}, since that uses Z3")


def install_hint(extra: Extra) -> str:
    """Return how to add an extra to this installation."""
    try:
        command = install_command(extra, metadata.distribution("roamcheck"), Path(sys.prefix))
    except metadata.PackageNotFoundError:
        command = []
    if not command:
        return f"run pip install '.[{extra}]' in roamcheck's source folder"
    return f"run {program_command(command)}"


def install_command(extra: Extra, distribution: Distribution, prefix: Path) -> list[str]:
    """Return the command for the environment at `prefix`; empty if the metadata says too little."""
    if (prefix / "uv-receipt.toml").exists():
        # `uv tool install` replaces the environment, so it must repeat the extras that are there.
        kept = {name for name, module in EXTRA_MODULES.items() if find_spec(module)}
        if source := source_arguments(distribution, ",".join(sorted({extra, *kept}))):
            return ["uv", "tool", "install", "--force", *source]
    packages = requirements(distribution, extra)
    if (prefix / "pipx_metadata.json").exists():
        return ["pipx", "inject", prefix.name, *packages] if packages else []
    arguments = source_arguments(distribution, extra) or packages
    if not arguments:
        return []
    # The interpreter is named because its environment need not be the active one.
    if (distribution.read_text("INSTALLER") or "").strip() == "uv":
        return ["uv", "pip", "install", "--python", sys.executable, *arguments]
    return [sys.executable, "-m", "pip", "install", *arguments]


def source_arguments(distribution: Distribution, extras: str) -> list[str]:
    """Return the arguments that install the same source with `extras`; empty if it is gone."""
    try:
        origin = json.loads(distribution.read_text("direct_url.json") or "{}")
        url = origin["url"]
        if "vcs_info" in origin:
            url = f"{origin['vcs_info']['vcs']}+{url}@{origin['vcs_info']['commit_id']}"
        parts = urlsplit(url)
    except ValueError, LookupError, TypeError:
        return []
    subdirectory = origin.get("subdirectory", "")
    if parts.scheme == "file":
        path = Path(url2pathname(parts.path))
        if not path.exists():
            return []
        if path.is_dir() or not subdirectory:
            is_editable = origin.get("dir_info", {}).get("editable")
            return [*(["-e"] if is_editable else []), f"{path / subdirectory}[{extras}]"]
    fragment = f"#subdirectory={subdirectory}" if subdirectory else ""
    return [f"roamcheck[{extras}] @ {url}{fragment}"]


def requirements(distribution: Distribution, extra: Extra) -> list[str]:
    """Return the packages of an extra, with their version bounds."""
    entries = (line.partition(";") for line in distribution.requires or ())
    is_in_extra = re.compile(rf"""extra *== *['"]{extra}['"]""").search
    return [package.strip() for package, _, marker in entries if is_in_extra(marker)]
