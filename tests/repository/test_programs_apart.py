"""Other packages call what a `Runtime` supplies. They neither name nor detect programs."""

import re

import pytest

from roamcheck import Program
from roamcheck.nodes.runtime import PLAIN_RUNTIME, RUNTIME_PACKAGES, STEP_MODULES
from support.sources import source_files

PACKAGES = ("app", "checker", "model", "native", "nodes", "pubsub", "server", "simulator", "spec")
RULES = {  # a pattern, and the only files that may contain it
    # One exports `Program`, and the other is the table of all our modules.
    "module": (r"roamcheck[./]programs", {"app/_parent/__init__.py", "nodes/module_roles.py"}),
    "role": (r"roles\.(PROGRAM|JOB_|CLOCK_)", set()),
    "folder": (r'"programs["/.]', {"app/cli/examples.py"}),
    "identity": (r"(is|is not|==|!=) PLAIN_RUNTIME", {"nodes/runtime.py"}),
    "name": (r'[=!]= "Program"', set()),
    # It is true of programs alone. These features do need plain handlers; the core does not.
    "handlers": (
        r"\.why_not_handlers_alone\(",
        {
            "checker/hunts/networks/execution/launcher.py",
            "checker/proofs/acyclic/premises.py",
            "model/compiler/strong_fairness.py",
        },
    ),
}
# A flag names one thing that nodes can do. One such as `is_program` would soon stand for many.
CAPABILITIES = {
    *("has_cheap_states", "has_set_views", "isolates_globals", "reports_disconnects"),
    *("serves_clocks", "suits_hunts", "supports_counters"),
}


@pytest.mark.parametrize("rule", RULES)
def test_no_other_package_singles_out_programs(rule):
    pattern, allowed = RULES[rule]
    texts = ((name, path.read_text(encoding="utf-8")) for name, path in source_files(*PACKAGES))
    assert {name for name, text in texts if re.search(pattern, text)} == allowed


@pytest.mark.parametrize("runtime", [PLAIN_RUNTIME, Program.__runtime__], ids=["plain", "program"])
def test_a_runtime_has_no_flags_but_capabilities(runtime):
    flags = {name for name in dir(runtime) if isinstance(getattr(runtime, name), bool)}
    assert flags == CAPABILITIES


def test_programs_tell_the_guards_which_frames_are_theirs():
    assert Program.__module__.startswith(tuple(RUNTIME_PACKAGES))
    assert Program.__module__ in STEP_MODULES
