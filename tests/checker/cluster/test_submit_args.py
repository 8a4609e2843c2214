"""PYSPARK_SUBMIT_ARGS reaches Spark, or the user is told why not. No JVM starts here."""

from contextlib import nullcontext
from unittest.mock import Mock

import pytest

from roamcheck.app.cli.commands.sweeps.report import needs_spark
from roamcheck.checker.cluster import gateway, session
from roamcheck.checker.cluster.submit_args import VARIABLE, read_submit_args
from roamcheck.checker.questions.comparisons import Compare
from roamcheck.checker.sweeps.runners.pipeline import sweep_session
from roamcheck.nodes.errors import EngineSetupError, UsageError


@pytest.fixture
def submitted(monkeypatch, tmp_path):
    """Return a function that sets the variable, and gives spark-submit's words and properties."""
    (tmp_path / "spark-defaults.conf").write_text("spark.master local[7]\nspark.site 1\n")
    monkeypatch.setenv("SPARK_CONF_DIR", str(tmp_path))
    monkeypatch.delenv("SPARK_REMOTE", raising=False)
    monkeypatch.setattr(session, "active_session", lambda: None)
    monkeypatch.setattr(gateway, "submit_command", command := Mock(side_effect=InterruptedError))

    def start(text, *arguments):
        monkeypatch.setenv(VARIABLE, text)
        with pytest.raises(InterruptedError), session.spark_session(*arguments):
            pass
        words = command.call_args[0][0]
        return words, dict(word.split("=", 1) for word in words if "=" in word)

    return start


def test_options_override_the_site_and_our_defaults(submitted, caplog):
    words, conf = submitted(
        "--master local[3] --name 'my job' --packages=a:b:1 --jars x.jar -c spark.jars=y.jar"
        " --conf spark.ui.enabled=true --proxy-user ann pyspark-shell"
    )
    expected = {
        "spark.master": "local[3,4]",
        "spark.app.name": "my job",
        "spark.jars.packages": "a:b:1",
        "spark.jars": "x.jar",
        "spark.ui.enabled": "true",
    }
    assert expected.items() <= conf.items()
    assert words[-3:] == ["--proxy-user", "ann", "pyspark-shell"]
    assert not caplog.text


def test_our_options_win_with_a_note(submitted, caplog):
    text = "--master local[3] --conf spark.a=1 --conf spark.b=1"
    _, conf = submitted(text, "local[2]", {"spark.a": "2"})
    assert (conf["spark.master"], conf["spark.a"], conf["spark.b"]) == ("local[2,4]", "2", "1")
    assert f"override the master, spark.a in {VARIABLE}" in caplog.text


@pytest.mark.parametrize(
    ("more", "master"), [("", "local[*,4]"), ("--load-spark-defaults", "local[7,4]")]
)
def test_a_properties_file_replaces_the_sites(more, master, submitted, tmp_path):
    (tmp_path / "own.conf").write_text("spark.ui.enabled true")
    words, conf = submitted(f"--properties-file {tmp_path}/own.conf {more}")
    assert conf["spark.master"] == master
    assert "spark.ui.enabled" not in conf
    assert f"{tmp_path}/own.conf" in words


@pytest.mark.parametrize(
    "text",
    [
        *("--master", "--conf spark.a", "--nonsense 1", "job.py", "--name 'open"),
        *("--master sprak://x", "--master local --remote local", "--properties-file absent"),
    ],
)
def test_bad_options_are_refused(text, submitted):
    with pytest.raises((UsageError, EngineSetupError), match=f"{VARIABLE}|absent"):
        submitted(text)


def test_spark_remote_conflicts_with_a_master_and_leaves_a_note(submitted, monkeypatch, caplog):
    monkeypatch.setenv("SPARK_REMOTE", "sc://localhost")
    monkeypatch.setattr(session, "validate_master", Mock())
    monkeypatch.setattr(session, "connect_session", Mock(return_value=nullcontext()))
    with pytest.raises(UsageError, match="different masters"):
        submitted("--master local[3]")
    monkeypatch.setenv(VARIABLE, "--jars x.jar")
    with session.spark_session():
        assert f"{VARIABLE} has no effect" in caplog.text


def test_commands_that_can_do_without_spark_follow_the_master(monkeypatch, caplog):
    monkeypatch.setenv(VARIABLE, "pyspark-shell")
    sweep_session("none")
    assert not any([needs_spark("runs.d", None, ()), Compare("mine.py").on_spark, caplog.text])
    monkeypatch.setenv(VARIABLE, "--master local-cluster[1,1,1024] pyspark-shell")
    assert read_submit_args().master == "local-cluster[1,1,1024]"
    assert needs_spark("runs.d", None, ())
    assert Compare("mine.py").on_spark
    assert not needs_spark("runs.d", "none", ())
    assert not (Compare("mine.py", master="none").on_spark)
    sweep_session("none")
    assert f"{VARIABLE} has no effect" in caplog.text
