"""Send queries to the Z3 solver as SMT-LIB text, which is faster than its Python objects."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from ctypes import ArgumentError

import z3

from .symbols import Unfollowed

VARIABLES = [f"v{k}" for k in range(400)]
VALUE = re.compile(r"(?:\(- (\d+)\)|(\d+))\)(?:\n \(|\)\n\Z)")  # ends each pair of `get-value`
LIMIT = "(set-option :reproducible-resource-limit {})"
# A `check-sat` with a resource limit that is ample for a usual query.
BRIEF_CHECK = f"{LIMIT.format(1_000_000)}(check-sat){LIMIT.format(0)}"
HAS_CTRL_C_OPTION = z3.get_version() >= (4, 15)


def all_of(formulas: Iterable[str]) -> str:
    return f"(and true {' '.join(formulas)})"


def any_of(formulas: Iterable[str]) -> str:
    return f"(or false {' '.join(formulas)})"


def lower(left: Sequence[str], right: Sequence[str], is_strict: bool) -> str:
    """Return a formula: `left` is lexicographically below `right`, or equal unless `is_strict`."""
    *pairs, (a, b) = zip(left, right, strict=True)
    formula = f"({'<' if is_strict else '<='} {a} {b})"
    for a, b in reversed(pairs):
        formula = f"(and (<= {a} {b}) (or (< {a} {b}) {formula}))"
    return formula


class Solver:
    def __init__(self) -> None:
        self.context = z3.Context()
        self.queries = 0
        self.say("".join(f"(declare-const {name} Int)" for name in VARIABLES))

    def say(self, text: str, may_be_slow: bool = False) -> str:
        """Send SMT-LIB commands to Z3 and return its reply.

        Ctrl-C interrupts Z3 only if `may_be_slow`, since Z3 loses a signal that comes as it ends.
        """
        keeps_signal = HAS_CTRL_C_OPTION and not may_be_slow
        try:
            try:
                if keeps_signal:
                    z3.Z3_global_param_set("ctrl_c", "false")
                return str(z3.Z3_eval_smtlib2_string(self.context.ref(), text))
            finally:
                if keeps_signal:
                    z3.Z3_global_param_set("ctrl_c", "true")
        except (z3.Z3Exception, ArgumentError) as error:  # ctypes keeps only an exception's name
            if "canceled" in str(error) or "KeyboardInterrupt" in str(error):
                raise KeyboardInterrupt from None
            raise

    def solve(self, formula: str, terms: Sequence[str]) -> list[int] | None:
        """Return values of the terms under which the formula holds, or None if there are none."""
        self.queries += 1
        check = BRIEF_CHECK if HAS_CTRL_C_OPTION else "(check-sat)"
        answer = self.say(f"(push)(assert {formula}){check}").strip()
        if answer == "unknown" and HAS_CTRL_C_OPTION:
            answer = self.say("(check-sat)", may_be_slow=True).strip()
        values = None
        if answer == "sat":
            asked = [*dict.fromkeys(terms)]
            text = self.say(f"(get-value ({' '.join(asked)}))")
            found = dict(zip(asked, values_in(text), strict=True))
            values = [found[each] for each in terms]
        elif answer != "unsat":
            reason = self.say("(get-info :reason-unknown)")
            if "cancel" in reason or "interrupt" in reason:  # Z3 has taken the signal
                raise KeyboardInterrupt
            raise Unfollowed(f"Z3 has no answer {reason.strip()}")
        self.say("(pop)")
        return values


def values_in(text: str) -> list[int]:
    return [-int(negated) if negated else int(plain) for negated, plain in VALUE.findall(text)]
