"""Patch a function that some module imports lazily.

Such a module keeps the value that it finds at its first use. So an ordinary patch of the definition
either goes unseen there, or outlives its test.
"""

import re
from functools import cache
from importlib import import_module
from pkgutil import resolve_name

from support.sources import FOLDERS, source_files


@cache
def lazy_names():
    """Return the words of each module's `lazy from` statements."""
    return {
        f"roamcheck.{file.removesuffix('.py').removesuffix('/__init__').replace('/', '.')}": {
            *" ".join(re.findall(r"(?m)^lazy from \S+ import (\([^)]*\)|.*)", text))
            .translate(dict.fromkeys(b"(),", " "))
            .split()
        }
        for file, path in source_files(*sorted(FOLDERS.keys() - {"roamcheck", "examples"}))
        if "lazy from" in (text := path.read_text(encoding="utf-8"))
    }


def patch_everywhere(monkeypatch, path, value):
    """Replace what a dotted path names, at its definition and wherever it is imported lazily."""
    owner, _, name = path.rpartition(".")
    original = getattr(resolve_name(owner), name)
    for module in (import_module(each) for each, names in lazy_names().items() if name in names):
        if getattr(module, name, None) is original:
            monkeypatch.setattr(module, name, value)
    monkeypatch.setattr(path, value)
