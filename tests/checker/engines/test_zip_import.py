"""roamcheck runs from a zip archive, as on Spark, though it cannot import its extension there."""

import json
import subprocess
import sys
import zipfile
from pathlib import Path

import roamcheck

SCRIPT = """
import json, sys
sys.path[:] = [sys.argv[1], *(entry for entry in sys.path if "editable" not in entry)]
import roamcheck
from roamcheck.checker.engines import auto
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.checker.papers.config import make_config
from roamcheck.checker.papers.coverage.instrumentation import source
result = auto.explore(make_config(load_scenario("figure-1b"), world="ideal").model())
states = result.counts.states
print(json.dumps([roamcheck.__file__, states, len(source("alg6_bmig"))]))
"""


def test_default_engine_runs_from_a_zip_archive(tmp_path: Path) -> None:
    package, zipped = Path(roamcheck.__file__).parent, tmp_path / "roamcheck.zip"
    with zipfile.ZipFile(zipped, "w") as archive:
        for path in sorted(package.rglob("*")):
            if path.suffix in (".py", ".toml"):
                archive.write(path, Path("roamcheck") / path.relative_to(package))
    process = subprocess.run(
        [sys.executable, "-c", SCRIPT, str(zipped)],
        capture_output=True,
        text=True,
        check=False,
        cwd=tmp_path,
    )
    assert process.returncode == 0, process.stderr
    text = (package / "spec" / "algorithms" / "alg6_bmig.py").read_text(encoding="utf-8")
    assert json.loads(process.stdout) == [
        str(zipped / "roamcheck" / "__init__.py"),
        34,
        len(text),
    ]
