"""The probability that an event is not delivered, by protocol, radio and loss rate."""

import json

from .tables import table
from .transcripts import run

RATES = ("0", "0.01", "0.1")
SHARED = f"--property delivered --client-links instant --world both --loss {','.join(RATES)}"
ROWS = (  # the protocol in words, the radio, and the options that select the protocol
    ("printed", "silent", "--protocol mft-pubsub"),
    ("printed", "detected", "--protocol mft-pubsub"),
    ("printed, resending", "detected", "--protocol mft-pubsub --reading on-return=reroute"),
    ("repaired", "silent", "--protocol mft-pubsub-r"),
    ("repaired", "detected", "--protocol mft-pubsub-r"),
    ("repaired, acknowledged", "silent", "--protocol mft-pubsub-r --reading acknowledged-links=on"),
)


def odds_table(scenario: str) -> str:
    """Return the command and its results. Two worlds with the same figures share a row."""
    command = f"probability {scenario} {SHARED}"
    rows = []
    for protocol, radio, options in ROWS:
        output = run(*f"{command} {options} --radio {radio} --json -".split())
        cells: dict[str, list[str]] = {"ideal": [], "real": []}
        for record in map(json.loads, output.splitlines()):
            odds = record["properties"]["delivered"]
            assert odds["exact"], f"{command} {options}: the table cannot show bounds"
            figures = dict.fromkeys(f"{odds[key]:.3g}" for key in ("min", "max"))
            cells[record["world"].partition(",")[0]].append(" to ".join(figures))
        if cells["ideal"] == cells["real"]:
            cells = {"both": cells["real"]}
        rows += [(protocol, radio, world, *figures) for world, figures in cells.items()]
    header = ["protocol", "radio", "world", *(f"p = {rate}" for rate in RATES)]
    return f"`roamcheck {command}`\n\n{table(header, rows, left=3)}"
