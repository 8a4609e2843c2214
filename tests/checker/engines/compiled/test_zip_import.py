"""roamcheck works from an archive, as Spark ships a wheel, and shares the
machine code of its loops with the package.
"""

import json
import subprocess
import sys
import zipfile
from pathlib import Path

import roamcheck
from roamcheck.checker.engines.compiled.kernels.jit import cache_folder

ASK = """
import json, sys
sys.path[:] = [sys.argv[1], *(place for place in sys.path if "editable" not in place)]
import roamcheck
from roamcheck.checker.engines import compiled
from roamcheck.checker.pubsub.scenario_files import load_scenario
from roamcheck.checker.engines.compiled.kernels.jit import folder
from roamcheck.checker.pubsub.config import question
from roamcheck.checker.pubsub.coverage.instrumentation import source
found = compiled.explore(question(load_scenario("figure-1b"), world="ideal").model())
states = found.counts.states
print(json.dumps([roamcheck.__file__, states, len(source("alg6_bmig")), str(folder())]))
"""


def test_a_search_from_an_archive(tmp_path: Path) -> None:
    package, zipped = Path(roamcheck.__file__).parent, tmp_path / "roamcheck.zip"
    with zipfile.ZipFile(zipped, "w") as archive:
        for path in sorted(package.rglob("*")):
            if path.suffix in (".py", ".toml"):
                archive.write(path, Path("roamcheck") / path.relative_to(package))
    ran = subprocess.run(
        [sys.executable, "-c", ASK, str(zipped)],
        capture_output=True,
        text=True,
        check=False,
        cwd=tmp_path,
    )
    assert ran.returncode == 0, ran.stderr
    text = (package / "spec" / "algorithms" / "alg6_bmig.py").read_text(encoding="utf-8")
    assert json.loads(ran.stdout) == [
        str(zipped / "roamcheck" / "__init__.py"),
        34,
        len(text),
        str(cache_folder()),
    ]
