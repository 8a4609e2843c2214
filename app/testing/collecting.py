"""Decide whether pytest collects a TOML file as a scenario.

Two mistakes must be avoided: to fail a suite for another tool's file, and to skip a scenario whose
expectations should have been tested. So the commands' reader decides wherever it can. Only a file
that it rejects is judged by its lines, and collecting that file then reports the reader's error.
"""

from __future__ import annotations

import re
from pathlib import Path

from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.checker.support.storage.files import read_text
from roamcheck.model.papers.scenario.parser import parse_tables
from roamcheck.nodes.errors import RoamcheckError
from roamcheck.nodes.support.toml import MAX_TOML_BYTES

# These match a key that begins a line or a table's name, with any quotes and in any letter case.
KEY = rb"(?im)(?:^|\r)[^\w#\r\n]*"
FORMAT = re.compile(KEY + rb"format\W+roamcheck-sc")
EXPECT = re.compile(KEY + rb"expect")


def is_collected(path: Path, content: bytes, is_requested: bool) -> bool:
    """Return whether the file is a scenario that either `is_requested` or has expectations."""
    try:
        tables = parse_tables(read_text(str(path), MAX_TOML_BYTES), str(path))
    except RoamcheckError:
        return bool(FORMAT.search(content) and (is_requested or EXPECT.search(content)))
    if not is_scenario(tables):
        return False
    if is_requested or "expect" in tables:
        return True
    try:
        load_scenario(str(path))
    except RoamcheckError:  # perhaps for `[expected]`, or for `expect = …` within another table
        return bool(EXPECT.search(content))
    return False


def is_scenario(tables: dict[str, object]) -> bool:
    """Return whether a file has a scenario's `format`, or its tables with a faulty `format`."""
    if str(tables.get("format")).strip().lower().startswith("roamcheck-sc"):
        return True
    network = tables.get("network")
    has_brokers = isinstance(network, dict) and "brokers" in network
    return has_brokers and tables.keys() >= {"subscribers", "expect"}
