"""Read PYSPARK_SUBMIT_ARGS: the options for spark-submit that PySpark applies to a JVM it starts.

roamcheck starts the JVM itself, and passes its own defaults as properties. So the options are
translated into properties too, which tells what the user has set.
"""

from __future__ import annotations

import logging
import os
import shlex
from collections.abc import Mapping
from dataclasses import dataclass, field

from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.masking import hide
from roamcheck.nodes.support.quoting import printable

LOG = logging.getLogger("roamcheck")
VARIABLE = "PYSPARK_SUBMIT_ARGS"
PROPERTIES = {  # the property that each option stands for
    "--master": "spark.master",
    "--remote": "spark.remote",
    "--deploy-mode": "spark.submit.deployMode",
    "--name": "spark.app.name",
    "--jars": "spark.jars",
    "--packages": "spark.jars.packages",
    "--exclude-packages": "spark.jars.excludes",
    "--repositories": "spark.jars.repositories",
    "--py-files": "spark.submit.pyFiles",
    "--files": "spark.files",
    "--archives": "spark.archives",
    "--driver-memory": "spark.driver.memory",
    "--driver-cores": "spark.driver.cores",
    "--driver-java-options": "spark.driver.extraJavaOptions",
    "--driver-library-path": "spark.driver.extraLibraryPath",
    "--driver-class-path": "spark.driver.extraClassPath",
    "--executor-memory": "spark.executor.memory",
    "--executor-cores": "spark.executor.cores",
    "--total-executor-cores": "spark.cores.max",
    "--num-executors": "spark.executor.instances",
    "--principal": "spark.kerberos.principal",
    "--keytab": "spark.kerberos.keytab",
    "--queue": "spark.yarn.queue",
}
# These options have no property, so spark-submit gets them as they are.
PASSED_OPTIONS = ("--properties-file", "--proxy-user")
PASSED_SWITCHES = ("--load-spark-defaults", "--supervise", "--verbose", "-v")


@dataclass(frozen=True)
class SubmitArgs:
    """The contents of the variable. All fields are empty if it is not set."""

    master: str = ""  # or a Spark Connect URL
    properties: Mapping[str, str] = field(default_factory=dict)  # without the master
    passed: Mapping[str, str] = field(default_factory=dict)  # by option; "" for a switch

    def note_overridden(self, master: str, properties: Mapping[str, str]) -> None:
        """Log which of the settings give way to roamcheck's own `--master` and `--conf`."""
        names = [key for key, own in properties.items() if self.properties.get(key, own) != own]
        if master and self.master not in ("", master):
            names.insert(0, "the master")
        if names:
            LOG.warning("note: your options override %s in %s", ", ".join(names), VARIABLE)


def read_submit_args() -> SubmitArgs:
    """Parse the variable as spark-submit does. Raises UsageError."""
    try:
        words = iter(shlex.split(os.environ.get(VARIABLE, "")))
    except ValueError as error:
        raise UsageError(f"{VARIABLE}: {str(error).lower()}") from None
    conf = {}
    options = {}
    passed = {}
    for word in words:
        flag, equals, value = word.partition("=")
        if word in PASSED_SWITCHES:
            passed[word] = ""
        elif flag in (*PROPERTIES, *PASSED_OPTIONS, "--conf", "-c"):
            value = value if equals else next(words, "")
            if not value:
                raise UsageError(f"{VARIABLE}: {flag} needs a value")
            if flag in PROPERTIES:
                options[PROPERTIES[flag]] = value
            elif flag in PASSED_OPTIONS:
                passed[flag] = value
            elif "=" in value:
                key, _, conf[key] = value.partition("=")
            else:
                raise UsageError(f"{VARIABLE}: {flag} needs NAME=VALUE")
        elif word != "pyspark-shell":
            raise UsageError(f"{VARIABLE}: {printable(flag)} is not supported; remove it")
    properties = conf | options  # an option wins over its property, whatever their order
    hide(properties)
    remote = properties.pop("spark.remote", "")
    master = properties.pop("spark.master", "")
    if remote and master:
        raise UsageError(f"{VARIABLE}: has both --master and --remote; keep one")
    return SubmitArgs(remote or master, properties, passed)


def note_unused(reason: str) -> None:
    """Log that the variable has no effect, if it has any options. They need not be valid."""
    if os.environ.get(VARIABLE, "").replace("pyspark-shell", "").strip():
        LOG.warning("note: %s has no effect, since %s", VARIABLE, reason)
