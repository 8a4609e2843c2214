"""Judge many checks of scenarios as one, such as those of a folder or an enumeration."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import asdict
from typing import Any

from roamcheck.checker.support.facts import Fact, as_fact, listing, merged, phrases_of, some_of
from roamcheck.checker.support.text import plural
from roamcheck.checker.verdicts.ending import Ending, Word
from roamcheck.checker.verdicts.exit_code import ExitCode, worst
from roamcheck.checker.verdicts.gate import Exercised, Gate, warnings_json
from roamcheck.checker.verdicts.unreached import Unreached, unreached_lines
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .result import Result

LIMITING = ("protocol", "assumes", "bounds")  # the labels of the rows that limit a verdict


class Batch:
    """The running totals of a batch, which keeps no result since there may be millions."""

    def __init__(self, gate: Gate) -> None:
        self.gate = gate
        self.codes = set[ExitCode]()  # apart from doubts
        self.names = defaultdict[str, list[tuple[str, str]]](list)  # with their files, by outcome
        self.files = defaultdict[str, set[str]](set)  # by the name of a scenario
        self.states = 0
        self.violated = Counter[str]()  # scenarios, by property
        self.shortest: dict[str, int] = {}
        self.labels: dict[str, str] = {}  # how each property that was judged is shown
        self.limits: list[tuple[str, list[Fact]]] = []  # those of each scenario that was checked
        self.exercised = defaultdict[str, Exercised](Exercised)  # by protocol
        # By protocol and label: the first such warning, which names its scenario.
        self.warnings: dict[tuple[str, str], CodedWarning] = {}
        self.doubted = set[tuple[str, str]]()  # the keys of those that undo a pass
        self.unreached: list[Unreached] | None = None  # None until a scenario runs the variant

    def __len__(self) -> int:
        return sum(map(len, self.names.values()))

    def add(self, result: Result) -> None:
        name = result.system.name
        entry = name, result.system.file or name
        self.files[name].add(entry[1])
        if result.judges_nothing and result.exit_code is ExitCode.UNDECIDED:
            self.names["skipped"].append(entry)
            return
        bare = result.lenient
        code = bare.exit_code
        has_failed = any(prop.failed and prop.required for prop in bare.properties.values())
        self.codes.add(code)
        self.names["failed" if has_failed else "undecided" if code else "hold"].append(entry)
        self.states += result.stats.states
        rows = map(as_fact, (*result.assumed, *result.stats.summary()))
        limits = (row for row in rows if row.label in LIMITING)
        self.limits.append((name, [listing(row.label, *phrases_of(row.text)) for row in limits]))
        for key, prop in bare.properties.items():
            if prop.status != "not-applicable":
                self.labels[key] = result.system.label(key)
            if prop.failed and prop.trace is not None:
                self.violated[key] += 1
                self.shortest[key] = min(prop.trace.length, self.shortest.get(key, 10**9))
        protocol = result.system.settings()["protocol"]
        for warning in result.notices:
            named = warning.reworded(f"{name}: {warning}")
            self.warnings.setdefault((protocol, warning.label), named)
        self.doubted.update((protocol, each.label) for each in result.doubts)
        if result.stats.complete:
            self.exercised[protocol].add(result.tested, result.warnings)
            if all(each.code is not Code.UNUSED_FUNCTION for each in result.warnings):
                earlier = result.unreached if self.unreached is None else self.unreached
                self.unreached = [each for each in earlier if each in result.unreached]

    def add_unchecked(self, name: str, code: ExitCode) -> None:
        """Count a scenario without a result, such as one whose file is invalid."""
        self.names["no verdict"].append((name, name))
        self.codes.add(code)

    def improves(self, result: Result) -> bool:
        """Return whether a result that is not yet added has the shortest trace of some property."""
        lengths = ((name, trace.length) for name, trace in result.traces.items())
        return any(length < self.shortest.get(name, length + 1) for name, length in lengths)

    def notices(self, only_doubts: bool = False) -> list[CodedWarning]:
        """Return the warnings that no other scenario refutes."""
        return [
            warning
            for key, warning in self.warnings.items()
            if (key in self.doubted or not only_doubts)
            and not self.exercised[key[0]].refutes(warning)
        ]

    @property
    def code_apart_from_doubts(self) -> ExitCode:
        return worst(self.codes or [ExitCode.UNDECIDED])

    @property
    def exit_code(self) -> ExitCode:
        return self.gate.exit_code(self.code_apart_from_doubts, self.notices(only_doubts=True))

    def vacuous(self) -> dict[str, str]:
        """Return the properties that no scenario has put to the test, each with its warning."""
        return {str(w.subject): str(w) for w in self.notices() if w.code is Code.VACUOUS}

    def to_json(self) -> dict[str, Any]:
        doubts = self.notices(only_doubts=True)
        return {
            "scenarios": len(self),
            "violating": len(self.names["failed"]),
            "undecided": len(self.names["undecided"]),
            "states": self.states,
            "violated": dict(sorted(self.violated.items())),
            "shortest": dict(sorted(self.shortest.items())),
            "vacuous": self.vacuous(),
            "unreached": [*map(asdict, self.unreached or ())],
            "passes_strict": not self.gate.strictly().exit_code(
                self.code_apart_from_doubts, doubts
            ),
            **warnings_json(self.notices()),
            **self.gate.to_json(self.notices()),
        }

    def ending(self, example: Ending | None, is_complete: bool) -> Ending:
        """Return the closing block. `example` is that of the worst scenario that did not pass."""
        doubts = self.notices(only_doubts=True)
        has_passed = self.code_apart_from_doubts is ExitCode.HOLDS
        objections = self.gate.objections(doubts) if has_passed else []
        failed = len(self.names["failed"])
        word = Word.of(self.exit_code, has_failed=failed > 0, is_refused=bool(objections))
        extent = f"{'all' if is_complete else 'the first'} {plural(len(self), 'scenario')}"
        if failed:
            headline = f"a required property is violated in {failed:,} of {extent}"
        elif self.limits:
            seen = "" if has_passed else " was seen"
            headline = f"no violation of a required property{seen} in {extent}"
        else:
            headline = f"no required property was judged in {extent}"
        # Leave out the doubts about properties that are not required, which fail nothing.
        notes = [each for each in self.notices() if not each.is_doubt]
        facts = [
            *self.outcome_facts(),
            *merged(self.limits),
            *unreached_lines(self.unreached or ()),
        ]
        facts += self.gate.facts([*doubts, *notes], has_passed)
        ending = example or Ending(word, "", objections[0].partition("\n")[0] if objections else "")
        # An undecided scenario's headline ends with what has stopped its search.
        title = ending.headline.split(";")[0] if ending.word is Word.FAILED else ending.headline
        return ending._replace(
            word=word,
            headline=f"{headline}; {plural(self.states, 'state')}",
            cause=". ".join(filter(None, [title, ending.cause])),
            facts=facts,
            refused=self.gate.refused(objections),
            violated=(),
            exit_code=self.exit_code,
        )

    def outcome_facts(self) -> Iterator[Fact]:
        """Yield the verdict on each property, and the scenarios that do not pass."""
        vacuous = self.vacuous()
        is_decided = not (self.names["undecided"] or self.names["no verdict"])
        groups = defaultdict[tuple[str, str], list[str]](list)
        for name in sorted(self.labels, key=lambda n: (self.labels[n] != n, -self.violated[n])):
            if count := self.violated[name]:
                steps = plural(self.shortest[name], "step")
                key = "violated", f": in {plural(count, 'scenario')}, the shortest in {steps}"
            elif name in vacuous:
                key = "vacuous", ": no scenario puts this to the test"
            else:
                key = "hold" if is_decided else "not seen", ""
            groups[key].append(self.labels[name])
        yield from (Fact(label, ", ".join(names) + end) for (label, end), names in groups.items())
        for outcome in ("failed", "undecided", "no verdict"):
            names = [file if len(self.files[n]) > 1 else n for n, file in self.names[outcome]]
            yield Fact(outcome, some_of(names))
        if skipped := len(self.names["skipped"]):
            yield Fact("skipped", f"{plural(skipped, 'scenario')} to which nothing applies")
