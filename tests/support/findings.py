"""Read the counterexamples of docs/findings/protocols.md, and run them with roamcheck."""

import re
from dataclasses import dataclass
from pathlib import Path

from roamcheck import check, load
from roamcheck.checker.engines.memoized.engine import MemoizedSearch
from roamcheck.model.papers.build import build
from roamcheck.spec.readings import READINGS, Kind
from roamcheck.spec.state import owed_events

ROOT = Path(__file__).parents[2]
# A row's status is the heading of its table.
WITH_THE_PROSE = "With the prose, plus resending"
AS_PRINTED = "In the pseudocode as printed"
UNCLAIMED = "Outside the papers' claims"
FAVOURABLE = {"protocol": str(ROOT / "examples" / "variants" / "favourable.py")}


def settings_in(options):
    """Return options as a dict: `--world ideal --reading a=b` is {"world": "ideal", "a": "b"}."""
    return dict(re.findall(r"--(?:reading )?([\w-]+)[ =]([\w-]+)", options))


@dataclass
class Finding:
    status: str
    effect: str
    command: str
    fix: str

    @property
    def scenario(self):
        return self.command.split()[2]

    @property
    def settings(self):
        return settings_in(self.command)

    @property
    def is_fixed_by_a_fair_reading(self):
        fix = settings_in(self.fix)
        return any(each.kind(fix[each.name]) == Kind.FAIR for each in READINGS if each.name in fix)

    def __str__(self):
        return f"{self.scenario} {self.settings['property']}"

    def system(self, changes):
        """Load the command's scenario, with some of its settings replaced."""
        reading = self.settings | changes
        del reading["property"]
        names = {"world", "assumptions", "protocol", "readings"} & reading.keys()
        options = {name: reading.pop(name) for name in names}
        return load(self.scenario, reading=reading, **options)

    def fails(self, changes):
        name = self.settings["property"]
        result = check(self.system(changes), properties=[name], first=True, audit=0)
        status = result.lenient[name].status  # a scenario need not call all of a variant's code
        assert status in ("holds", "violated")
        return status == "violated"

    def fates(self, changes, owed=owed_events):
        """Return what became of the undelivered events, over all quiescent final states."""
        layout = self.system(changes).config.layout()
        # Without `delivered`, the model would not record which events a rest makes owed.
        model = build(layout, ["delivered"])
        search = MemoizedSearch(model, None, None, False)
        search.explore(None)
        fates = set()
        for row, is_quiescent in zip(search.states, search.quiescent, strict=True):
            if not is_quiescent or not model.spent((search.values[row[layout.budget]],)):
                continue
            brokers = [search.values[row[slot]] for slot in layout.broker.values()]
            for subscriber in (search.values[row[slot]] for slot in layout.subscriber.values()):
                stored = {event for broker in brokers for event in broker.queue(subscriber.me)}
                for event in {*owed(subscriber)} - {*subscriber.received}:
                    fates.add("Event stored" if event in stored else "Event dropped")
        return fates


def findings():
    """Yield the rows of the tables. A row in another form is an error, so none is skipped."""
    page = (ROOT / "docs" / "findings" / "protocols.md").read_text(encoding="utf-8")
    section = page.partition("\n## Counterexamples\n")[2].partition("\n## ")[0]
    for part in section.split("\n### ")[1:]:
        status, *lines = part.splitlines()
        _header, _rule, *rows = (line for line in lines if line.startswith("|"))
        for row in rows:
            _, effect, command, fix = row.strip("| ").split(" | ")
            yield Finding(status, effect, command.strip("`"), fix.split("`")[1])


FINDINGS = list(findings())
