"""Name what both checkers are given: a scenario, a protocol, a world and readings."""

import re
import tomllib
from dataclasses import dataclass
from pathlib import Path

from formal.drawing import random_scenario
from formal.translator import translate
from roamcheck import load

HERE = Path(__file__).parent
ROOT = HERE.parents[1]
BUNDLED = ROOT / "model" / "scenarios"

MODULAR, PUBLISHED, REPAIR = "modular", "mft-pubsub", "mft-pubsub-r"
MODULES = {MODULAR: "Algorithms", PUBLISHED: "Algorithms", REPAIR: "Repair"}
COMMON_PROPERTIES = (
    *("one-next-hop", "no-duplicate", "no-phantom", "publisher-order"),
    *("routing-converged", "no-routing-loop", "no-stranded-event", "delivered"),
)
# The properties of single states that both checkers have.
PROPERTIES = {
    MODULAR: COMMON_PROPERTIES,
    PUBLISHED: (*COMMON_PROPERTIES, "timestamp-bound", "hop-count-exact"),
    REPAIR: (*COMMON_PROPERTIES, "timestamp-bound", "arrow"),
}


@dataclass(frozen=True, order=True)
class Case:
    scenario: str  # a path, "random-" and a seed, or a name in ./scenarios or model/scenarios
    protocol: str
    world: str
    readings: tuple[tuple[str, str], ...] = ()

    def __str__(self):
        return " ".join([self.scenario, self.protocol, self.world, *map("=".join, self.readings)])

    def data(self):
        """Return the scenario as `tomllib` reads it."""
        if seed := re.fullmatch(r"random-(\d+)", self.scenario):
            return random_scenario(int(seed[1]))
        name = f"{self.scenario}.toml"
        for path in (HERE / "scenarios" / name, BUNDLED / name):
            if path.is_file():
                return tomllib.loads(path.read_text(encoding="utf-8"))
        return tomllib.loads(Path(self.scenario).read_text(encoding="utf-8"))

    def record(self):
        """Return the case in TLA+. Raises UnspecifiedError."""
        return translate(self.data(), self.protocol, self.world, dict(self.readings))

    def system(self):
        """Return the case as roamcheck loads it."""
        options = {"protocol": self.protocol, "world": self.world, "reading": dict(self.readings)}
        return load(self.data(), **options)
