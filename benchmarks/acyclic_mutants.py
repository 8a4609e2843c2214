"""Test `prove` on mechanical mutants: none may be proved if a hunt finds a loop in it.

    python benchmarks/acyclic_mutants.py [--mutants 200] [--seed 0] [--cpu 8]

A mutant has one change in a handler. Its network loses, duplicates and reorders messages. The
proof and the hunt run one after the other, each in a fork that is killed after `--cpu` seconds.
Standard error gets a line for each mutant. The exit code is 1 if a proof is false.
"""

from __future__ import annotations

import argparse
import ast
import os
import signal
import sys
import traceback
from collections import Counter
from collections.abc import Callable, Iterator
from copy import copy
from itertools import chain, zip_longest
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

from roamcheck import hunt
from roamcheck.checker.proofs.acyclic.proving import prove_model

ROOT = Path(__file__).parent.parent
RANKED = ROOT / "benchmarks" / "models" / "ranked.py"
PROTOCOLS = {  # the file, the class to mutate, and the call that builds its network
    "AODVv2": (ROOT / "examples" / "classes" / "aodvv2.py", "Router", "aodvv2(graph, fixed=True)"),
    "DSDV": (RANKED, "Dsdv", "dsdv(graph)"),
    "tree": (RANKED, "Sensor", "tree(graph)"),
    "election": (RANKED, "Voter", "election(graph)"),
}
UNRELIABLE = """
from dataclasses import replace

def unreliable(graph=LINE):
    return replace({}, losses=3, duplicates=3, order="any", at_most=12)
"""
COMPARISONS = (ast.Lt, ast.LtE, ast.Gt, ast.GtE, ast.Eq, ast.NotEq)
PASSES = ("proved", "holds (bounded)")
CAPPED = "out of time"
ANSWERS = (*PASSES, "not proved", CAPPED, "error")


class Mutant(NamedTuple):
    protocol: str
    change: str
    source: str

    def write(self, file: Path) -> str:
        """Return the target."""
        call = PROTOCOLS[self.protocol][2]
        file.write_text(self.source + UNRELIABLE.format(call), encoding="utf-8")
        return f"{file}:unreliable"


def changed(node: ast.AST, **fields: Any) -> ast.AST:
    result = copy(node)
    vars(result).update(fields)
    return result


def replacements(node: ast.AST) -> Iterator[ast.AST]:
    match node:
        case ast.Compare(ops=[op]) if isinstance(op, COMPARISONS):
            # To order None or a message against a string would only raise.
            is_ordered = not any(word in ast.unparse(node) for word in ("next_hop", "message"))
            for kind in COMPARISONS if is_ordered else (ast.Eq, ast.NotEq):
                yield changed(node, ops=[kind()])
        case ast.BoolOp(op=op, values=values):
            yield changed(node, op=ast.Or() if isinstance(op, ast.And) else ast.And())
            yield from values
        case ast.If(test=test) | ast.IfExp(test=test):
            for other in ast.Constant(True), ast.Constant(False), ast.UnaryOp(ast.Not(), test):
                yield changed(node, test=other)
        case ast.BinOp(op=ast.Add()) | ast.AugAssign(op=ast.Add()):
            yield changed(node, op=ast.Sub())
        case ast.Constant(value=int(value)):
            yield from (ast.Constant(value - 1), ast.Constant(value + 1))
        case ast.Assign(targets=[ast.Attribute()]) | ast.Expr():
            yield ast.Pass()
        case ast.Call(func=ast.Attribute(attr="_replace"), keywords=keywords):
            for dropped in keywords:
                yield changed(node, keywords=[each for each in keywords if each is not dropped])


def mutants_of(protocol: str) -> list[Mutant]:
    """Return the original, and then all of its distinct mutants."""
    file, class_name, _ = PROTOCOLS[protocol]
    tree = ast.parse(file.read_text(encoding="utf-8"))
    [kind] = [node for node in tree.body if getattr(node, "name", None) == class_name]
    handlers = [f for f in kind.body if isinstance(f, ast.FunctionDef) and f.name != "__init__"]
    changes = {ast.unparse(tree): "none"}
    for parent in [*chain.from_iterable(map(ast.walk, handlers))]:
        for field, value in [*ast.iter_fields(parent)]:
            is_list = isinstance(value, list)
            for old in value if is_list else [value]:
                for new in replacements(old):
                    edited = [new if each is old else each for each in value] if is_list else new
                    setattr(parent, field, edited)
                    before, after = (ast.unparse(each).splitlines()[0] for each in (old, new))
                    changes.setdefault(ast.unparse(tree), f"line {old.lineno}: {before} → {after}")
                    setattr(parent, field, value)
    return [Mutant(protocol, change, source) for source, change in changes.items()]


def draw(count: int, seed: int) -> list[Mutant]:
    """The protocols take turns, for as long as each has mutants left."""
    pools = [mutants_of(protocol)[1:] for protocol in PROTOCOLS]
    for pool in pools:
        Random(seed).shuffle(pool)
    return [*filter(None, chain.from_iterable(zip_longest(*pools)))][:count]


def proof_of(target: str) -> str:
    # A second opinion would cover for a false proof, and our own hunt follows anyway.
    proof = prove_model(target, second_opinion=None)
    return next(each.answer for each in proof.verdicts if each.name == "loop_free")


def hunt_of(target: str) -> str:
    result = hunt(target, nodes="3-5", examples=100, steps=300, first=True)
    if result["loop_free"].failed:
        return "loop"
    return "raises" if result.findings else "no loop"


def capped(function: Callable[[str], str], target: str, seconds: float) -> str:
    reader, writer = os.pipe()
    if not (child := os.fork()):
        signal.setitimer(signal.ITIMER_PROF, seconds)  # whose signal ends even a call of Z3
        try:
            os.write(writer, function(target).encode())
        except Exception:
            traceback.print_exc()
        finally:
            os._exit(0)
    os.close(writer)
    with open(reader, encoding="utf-8") as pipe:
        answer = pipe.read()
    _, status = os.waitpid(child, 0)
    return answer or (CAPPED if os.waitstatus_to_exitcode(status) == -signal.SIGPROF else "error")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--mutants", type=int, default=200)
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--cpu", type=float, default=8)
    options = parser.parse_args()
    rows = {protocol: Counter[str]() for protocol in PROTOCOLS}
    with TemporaryDirectory() as folder:
        for protocol in PROTOCOLS:  # a control, which also spares each fork the imports
            target = mutants_of(protocol)[0].write(Path(folder, f"original_{protocol}.py"))
            assert (proof_of(target), hunt_of(target)) == ("proved", "no loop"), protocol
        for number, mutant in enumerate(draw(options.mutants, options.seed)):
            target = mutant.write(Path(folder, f"mutant_{number}.py"))
            answer = capped(proof_of, target, options.cpu)
            found = capped(hunt_of, target, options.cpu)
            print(number, mutant.protocol, answer, found, mutant.change, sep=" | ", file=sys.stderr)
            row = rows[mutant.protocol]
            row.update(["mutants", answer])
            row["hunt finds a loop"] += found == "loop"
            row["hunt unfinished"] += found not in ("loop", "no loop")
            row["false proofs"] += answer in PASSES and found == "loop"
    rows["all"] = sum(rows.values(), Counter())
    columns = ("mutants", *ANSWERS, "hunt finds a loop", "hunt unfinished", "false proofs")
    print(f"| Protocol | {' | '.join(columns)} |\n|---|{'--:|' * len(columns)}")
    for name, row in rows.items():
        print(f"| {name} | {' | '.join(str(row[column]) for column in columns)} |")
    sys.exit(1 if rows["all"]["false proofs"] else 0)


if __name__ == "__main__":
    main()
