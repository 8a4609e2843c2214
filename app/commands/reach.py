"""`roamcheck search --guide z3 --reach "…"`: can this come about, and how?"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from pathlib import Path
from time import monotonic
from typing import Any

from roamcheck.app.options import SearchOptions, refuse, require_z3, to_config, warn_unused
from roamcheck.checker.exit_code import worst
from roamcheck.checker.files import FileError, require_writable_folder
from roamcheck.checker.interrupts import defer_interrupts
from roamcheck.checker.pubsub.scenario_files import load_scenario
from roamcheck.checker.traces.folder import TraceFolder
from roamcheck.checker.verdict import ExitCode
from roamcheck.spec.errors import (
    EngineSetupError,
    RoamcheckError,
)


def reach_all(
    scenarios: Sequence[str],
    text: str,
    json_to: str | None,
    traces: str | None,
    tell: str,
    options: SearchOptions,
) -> None:
    """Ask of each scenario; exits with the first that occurs of 130, 2, 1 (it
    cannot arise), 3 (not found) and 0 (it arises).
    """
    from roamcheck.app import report

    lines = report.JsonLines(json_to)
    folder = traces if traces is not None else (None if lines.quiet else "roamcheck-traces")
    if lines.quiet and tell != "none":
        warn_unused(["tell"], "with --json -")
    codes: list[ExitCode] = []
    try:
        require_z3("--guide z3")
        if folder is not None:
            require_writable_folder(Path(folder))
        for name in scenarios:
            codes.append(reach_one(name, text, lines, folder, tell, options))
    except (FileError, EngineSetupError) as error:
        codes.append(refuse(error))
    except KeyboardInterrupt:
        report.warn("interrupted; what was asked of the scenarios before stands")
        codes.append(ExitCode.INTERRUPTED)
    sys.exit(worst(codes))


def reach_one(
    name: str, text: str, lines: Any, folder: str | None, tell: str, options: SearchOptions
) -> ExitCode:
    """One scenario; a bad one is told and the rest go on."""
    from roamcheck.app import report
    from roamcheck.checker.pubsub.reach import search

    began = monotonic()

    def late() -> bool:
        return options["seconds"] is not None and monotonic() - began > options["seconds"]

    try:
        asked = to_config(load_scenario(name), options)
        with report.progress(asked.scenario.name) as observe, defer_interrupts():
            found = search.reach(
                asked,
                text,
                solutions=options["examples"],
                seed=options["seed"],
                stop=late,
                observe=observe,
            )
    except RoamcheckError as error:
        lines.add({"scenario": None, "file": name, "error": str(error)})
        return refuse(error)
    path = None
    if found.trace is not None and folder is not None:
        stem = f"{asked.scenario.name}.{asked.protocol}.reach"
        path = TraceFolder(Path(folder)).save(found.trace, stem)
    lines.add(search.as_record(found, path))
    if not lines.quiet:
        where = "" if path is None else f"  {path}"
        tried = f"orders tried: {found.solutions:,}, runs among them: {found.replayed:,}"
        report.say(f"{asked.scenario.name}: {text}: {found.answer} ({found.how}; {tried}){where}")
        if found.trace is not None and tell != "none":
            report.say(str(found.trace))
    return found.exit_code
