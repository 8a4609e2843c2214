"""A study is a folder that can be copied, cloned or moved."""

import re
import shlex
import shutil
import subprocess
from pathlib import Path

import pytest

from support.commands import roamcheck

EXAMPLES = Path(__file__).parents[3] / "examples"
SWEEPS = {  # {0} is the study's folder
    "grid": "{0}/src/cafe.py --set losses=1",
    "checks": "{0}/src/race.toml --protocol {0}/src/no_drop.py --protocol mft-pubsub",
    "hunt": "{0}/src/no_drop.py --brokers 3 --seeds 4",
    "delivery": "--loss 0 --hop 0.01 --seeds 1 --mobility {0}/src/log.csv",
}
GIT = "git -c user.name=a -c user.email=a@example.org -c commit.gpgsign=false"


def sweep_all(study, cwd, *options):
    for name, line in SWEEPS.items():
        words = f"{line} --out {{0}}/out/{name} --master none --workers 1".format(study).split()
        done = roamcheck("sweep", *words, *options, cwd=cwd)
        assert done.returncode < 2, done.stderr


@pytest.mark.parametrize("is_absolute", [False, True])
def test_a_clone_resumes_reports_and_replays_its_own_files(tmp_path, is_absolute):
    original, clone = tmp_path / "original", tmp_path / "clone"
    (original / "src").mkdir(parents=True)
    for name in "cafe.py", "variants/no_drop.py", "variants/race.toml":
        shutil.copy(EXAMPLES / name, original / "src")
    (original / "src/log.csv").write_text("0,a,x\n5,a,y\n")
    sweep_all(*((original, tmp_path) if is_absolute else (".", original)))
    for line in "init", "add .", "commit -m study", "clone -c core.autocrlf=true . ../clone":
        subprocess.run(f"{GIT} {line}".split(), cwd=original, check=True, capture_output=True)
    assert b"\r\n" in (clone / "src/cafe.py").read_bytes()
    assert "--model clone/src/cafe.py" in roamcheck("report", "clone/out/grid", cwd=tmp_path).stdout
    shutil.rmtree(original)
    rows = {*clone.glob("out/*/jobs/*.parquet")}
    sweep_all("..", clone / "src", "--resume")
    assert rows == {*clone.glob("out/*/jobs/*.parquet")}
    for name in "grid", "checks", "hunt":
        text = roamcheck("report", f"clone/out/{name}", "-v", cwd=tmp_path).stdout
        command = re.search(r"roamcheck (replay \S+ --\w+ clone/src/\S+)", text)[1]
        replayed = roamcheck(*shlex.split(command), cwd=tmp_path)
        assert (replayed.returncode, replayed.stderr) == (0, "")
    (clone / "out/grid").rename(tmp_path / "alone")
    assert "pass --model" in roamcheck("report", "alone", cwd=tmp_path).stderr
    options = "--html=page.html", "--model=clone/src/cafe.py"
    assert (
        "--model clone/src/cafe.py" in roamcheck("report", "alone", *options, cwd=tmp_path).stdout
    )
