"""Count how many planted faults of the repaired protocol `prove` rejects.

    python benchmarks/proof_faults.py [NAME…]

Each fault is an edit of a copy of the package. It counts only if a hunt under loss, with other
seeds than those of `prove`, shows a violation. Most need several events or subscribers, or a certain
history, since the bundled mutants already cover the plain ones.
"""

# ruff: noqa: E501

import os
import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import roamcheck

NODES, FRAMES = "pubsub.py", "repaired/frames.py"
TURNS, EVENTS = "repaired/mftr_alg1_turns.py", "repaired/mftr_alg2_events.py"
FILTERS, LINKS = "repaired/mftr_alg3_filters.py", "repaired/mftr_alg4_links.py"
RECORD = "s if e in s.link_seen else"
RETURNS = "in_flight = self.line(other).unacknowledged"
# By name: the file, a text in it, and its replacement.
FAULTS = {
    "ack-skips-a-frame": (FRAMES, "count = max(0, ack.number - line.first)", "count = max(0, ack.number - line.first + (len(line.unacknowledged) > 3))"),
    "accepts-after-a-gap": (FRAMES, "frame.number != line.expected:", "not 0 <= frame.number - line.expected <= (line.expected > 6):"),
    "window-of-eight": (FRAMES, "(*line.unacknowledged, m))", "(*line.unacknowledged, m)[-8:])"),
    "equal-messages-once": (NODES, "if not isinstance(send, Note) and node.framed(send[0]):", "if not isinstance(send, Note) and node.framed(send[0]):\n                if send[1] in node.line(send[0]).unacknowledged:\n                    continue"),
    "returns-two": (NODES, RETURNS, f"{RETURNS}[:2]"),
    "returns-nothing-when-due": (NODES, RETURNS, f"{RETURNS} * (not self.line(other).due)"),
    "remembers-the-last-three": (NODES, RECORD, "s if e in s.received[-3:] else"),
    "forgets-at-a-later-move": (NODES, "        return self.says(attach(s,", "        s = replace(s, link_seen=()) if s.sent > 4 else s\n        return self.says(attach(s,"),
    "line-survives-a-busy-departure": (NODES, "own if own.link_end is None else", "own if own.link_end is None or own.link_end.expected > 5 else"),
    "client-resets-a-line": (NODES, "        i = self.own\n        clients = self.family\n", "        i = self.own\n        clients = self.family\n        if len(i.subscribers) > 1 and clients.framed:\n            i = i.with_lines(i.lines[1:])\n"),
    "publisher-departure-drops-queues": (NODES, '        i = self.family.acts.change(self.own, "unlinked", other)\n', '        i = self.family.acts.change(self.own, "unlinked", other)\n        i = replace(i, queues=()) if other in self.family.publishers else i\n'),
    "join-drops-a-queue": (NODES, "        migrate = self.family.acts.migrate\n", "        migrate = self.family.acts.migrate\n        i = replace(i, queues=i.queues[:2])\n"),
    "flushes-seven": (TURNS, "(s,))) for e in i.queue(s))", "(s,))) for e in i.queue(s)[:7])"),
    "turns-three": (TURNS, "for s, t in m.turned:", "for s, t in m.turned[:3]:"),
    "loses-hops-of-three": (TURNS, "for s, y in i.directions:", "for s, y in i.directions[:3]:"),
    "routes-to-three-hops": (EVENTS, "for y in sorted(X)]", "for y in sorted(X)[:3]]"),
    "returns-to-the-last-two": (EVENTS, "return route(i, m.event, S, y, rules)", "return route(i, m.event, S[-2:], y, rules)"),
    "no-query-across-a-large-gap": (FILTERS, "            sends.append(Send(z, BqueryNumber(s, i.number(s))))", "            sends += [Send(z, BqueryNumber(s, i.number(s)))] * (m.t < i.number(s) + 4)"),
    "bsub-keeps-four-filters": (FILTERS, "i.with_filters(s, m.filters)", "i.with_filters(s, m.filters[:4])"),
    "joiner-flushes-two": (LINKS, "for s, _ in O:", "for s, _ in O[:2]:"),
    "host-claims-three": (LINKS, "    for s in i.numbered():  # l.94", "    for s in i.numbered()[:3]:"),
}  # fmt: skip
LAYER = "--reading acknowledged-links=on"
HUNT = f"hunt --protocol mft-pubsub-r {LAYER} --radio silent --seed 1000 --seeds 2000 --first"
PROOF = f"prove mft-pubsub-r {LAYER} --property delivered"


def judge(file: str, old: str, new: str) -> tuple[bool, bool]:
    """Return whether a hunt shows the fault, and whether `prove` rejects it."""
    with TemporaryDirectory() as folder:
        copy = Path(folder, "packages", "roamcheck")
        shutil.copytree(Path(roamcheck.__file__).parent, copy)
        path = copy / "spec" / file
        text = path.read_text(encoding="utf-8")
        assert text.count(old) == 1, old
        path.write_text(text.replace(old, new), encoding="utf-8")

        def exit_code(line: str) -> int:
            command = [sys.executable, "-m", "roamcheck", *line.split()]
            environment = os.environ | {"PYTHONPATH": str(copy.parent)}
            done = subprocess.run(command, cwd=folder, env=environment, capture_output=True)
            assert done.returncode in (0, 1, 3), done.stderr.decode()
            return done.returncode

        return exit_code(HUNT) == 1, exit_code(PROOF) != 0


def main() -> None:
    real = rejected = 0
    for name in sys.argv[1:] or FAULTS:
        is_real, is_rejected = judge(*FAULTS[name])
        real += is_real
        rejected += is_real and is_rejected
        print(name, "real" * is_real, "rejected" if is_rejected else "PROVED", flush=True)
    print(f"prove rejects {rejected} of {real} real faults")


if __name__ == "__main__":
    main()
