"""Generate the file that `roamcheck init --variant` writes, for a user to edit.

The starter file defines a variant of a bundled protocol, in which the functions of one algorithm
are replaced by copies of themselves.
"""

from __future__ import annotations

import ast
from importlib.util import resolve_name

from roamcheck.checker.papers.coverage.instrumentation import source, used_functions
from roamcheck.nodes.errors import UsageError
from roamcheck.spec.protocols import ALGORITHMS, PROTOCOLS

# A starter varies the first of these protocols that uses its algorithm.
BASES = ("mft-pubsub", "mft-pubsub-r", "modular", "modular-2016", *PROTOCOLS)
# The scenario and options of the check that a starter suggests. The unchanged protocol must pass
# it, which rules out most scenarios with a move. It should call as many of the algorithm's
# functions as a small scenario can.
USUAL_CHECK = "client-to-fresh-partition"
CHECKS = {
    "alg6_bmig": "broker-migration-publish --world ideal",
    "rp16_alg1_static": "subscribe-then-unsubscribe",
    "rp16_alg2_dynamic_clients": "subscribe-then-unsubscribe",
    "rp16_alg3_dynamic_brokers": "merge-at-leaders",
    "mftr_alg2_events": "publish-while-cut",
    "single_matching": "publisher-roams",
}
READINGS = {"single_matching": "matching=first-broker"}  # needed for the module to be called
# Helpers that run only under other readings than those of the suggested commands. A starter
# imports these helpers, and does not offer them for editing.
DORMANT = {("alg5_migrate", "has_live_hop"), ("mftr_alg2_events", "resend_from_custody")}
HEADER = '''\
"""A variant of {base}, with the functions that it uses from {module}.
Edit any function below, and then run:

    {check}
    {hunt}

A comment such as `l.16` gives the line of the pseudocode.
`{module}.NAME` is the original function.
"""

from __future__ import annotations

'''


def find_algorithm(name: str) -> str:
    """Return the module that a name such as "alg6" or "alg6_bmig" denotes. Raises UsageError."""
    short = {module.partition(f"alg{n}")[0] + f"alg{n}": module for module, n in _numbered()}
    module = short.get(name, name)
    if module not in ALGORITHMS:
        choices = [*sorted(short), *sorted(ALGORITHMS.keys() - short.values())]
        raise UsageError(f"--variant: unknown algorithm {name!r}; choose from {', '.join(choices)}")
    return module


def _numbered() -> list[tuple[str, str]]:
    """Return each module that transcribes a numbered algorithm, with that number."""
    return [(module, module.partition("alg")[2][0]) for module in ALGORITHMS if "alg" in module]


def starter_base(module: str) -> str:
    """Return the protocol that a starter of this algorithm varies."""
    return next(b for b in BASES if any(m == module for m, _ in used_functions(PROTOCOLS[b])))


def starter_commands(module: str, file: str) -> tuple[str, str]:
    """Return a check and a hunt that run the starter's code. `file` is quoted for the shell."""
    options = f"--protocol {file}"
    if module in READINGS:
        options += f" --reading {READINGS[module]}"
    return (
        f"roamcheck check {CHECKS.get(module, USUAL_CHECK)} {options}",
        f"roamcheck hunt {options} --regressions --seconds 60",
    )


def starter(module: str) -> str:
    """Return the text of a variant whose replacements are copies of the module's functions.

    A function that the protocol never calls is left out.
    """
    base = starter_base(module)
    used = used_functions(PROTOCOLS[base])
    package = str(ALGORITHMS[module].__package__)
    text = source(module)
    lines = text.splitlines()
    imports = ["from roamcheck import variant", f"from {package} import {module}"]
    standard = []
    blocks = []
    pairs = []
    for node in ast.parse(text).body:
        if isinstance(node, ast.ImportFrom):
            node.module = resolve_name("." * node.level + (node.module or ""), package)
            node.level = 0
            if node.module.startswith("roamcheck"):
                imports.append(ast.unparse(node))
            elif node.module != "__future__":
                standard.append(ast.unparse(node) + "\n")
        # Import a class instead of copying it, since a copy would be a different type.
        elif isinstance(node, ast.ClassDef) or (
            isinstance(node, ast.FunctionDef) and (module, node.name) in DORMANT
        ):
            imports.append(f"from {package}.{module} import {node.name}")
        elif isinstance(node, ast.FunctionDef):
            if (module, node.name) in used:  # an edit of any other function would have no effect
                blocks.append("\n".join(lines[node.lineno - 1 : node.end_lineno]))
                pairs.append(f"        {module}.{node.name}: {node.name},\n")
        elif not isinstance(node, ast.Expr) and not lines[node.lineno - 1].startswith("NOT_MOD"):
            blocks.append("\n".join(lines[node.lineno - 1 : node.end_lineno]))
    blocks.append(f'protocol = variant(\n    "{base}",\n    replace={{\n{"".join(pairs)}    }},\n)')
    check, hunt = starter_commands(module, "THIS_FILE.py")
    header = HEADER.format(base=base, module=module, check=check, hunt=hunt)
    preamble = header + "".join(standard) + "\n" * bool(standard)
    return "\n\n\n".join([preamble + "\n".join(sorted(imports)), *blocks]) + "\n"
