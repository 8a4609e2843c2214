"""Read the rows of FINDINGS.md, and run them with roamcheck."""

import re
from dataclasses import dataclass
from pathlib import Path

from roamcheck import check, load
from roamcheck.checker.engines.memoized.engine import MemoizedSearch
from roamcheck.model.papers.build import build

ROOT = Path(__file__).parents[2]
# A row's status is the heading of its table.
ALWAYS = "Under every fair reading that we tried"
LITERAL_ONLY = "Only under the literal pseudocode"
UNCLAIMED = "Outside the papers' claims"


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
        status = check(self.system(changes), properties=[name], first=True, audit=0)[name].status
        assert status in ("holds", "violated")
        return status == "violated"

    def fates(self, changes):
        """Return what became of the undelivered events, over all quiescent states."""
        layout = self.system(changes).config.layout()
        search = MemoizedSearch(build(layout, ()), None, None, False)
        search.explore(None)
        fates = set()
        for row, is_quiescent in zip(search.states, search.quiescent, strict=True):
            if not is_quiescent:
                continue
            brokers = [search.values[row[slot]] for slot in layout.broker.values()]
            for subscriber in (search.values[row[slot]] for slot in layout.subscriber.values()):
                stored = {event for broker in brokers for event in broker.queue(subscriber.me)}
                for event in {*subscriber.owed} - {*subscriber.received}:
                    fates.add("Event stored" if event in stored else "Event dropped")
        return fates


def findings():
    """Yield the rows of the tables. A row in another form is an error, so none is skipped."""
    page = (ROOT / "FINDINGS.md").read_text(encoding="utf-8")
    section = page.partition("\n## What fails in MFT-PubSub\n")[2].partition("\n## ")[0]
    for part in section.split("\n### ")[1:]:
        status, *lines = part.splitlines()
        _header, _rule, *rows = (line for line in lines if line.startswith("|"))
        for row in rows:
            _, effect, command, fix = row.strip("| ").split(" | ")
            yield Finding(status, effect, command.strip("`"), fix.split("`")[1])


FINDINGS = list(findings())
