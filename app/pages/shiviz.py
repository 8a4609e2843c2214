"""Export a trace as a log for ShiViz, a viewer that orders events by their vector clocks.

ShiViz takes the first line of an uploaded file as the parser's regular expression, and the second
as the delimiter between executions, which is empty here.
"""

from __future__ import annotations

import json
import re
from collections import defaultdict
from urllib.parse import quote

from roamcheck.checker.counterexamples.traces.fates import DELIVERED
from roamcheck.checker.support.text import escape_controls

from .view import TraceView

PARSER = r"(?<event>.*)\n(?<host>\S*) (?<clock>{.*})"


def host_name(node: str) -> str:
    """Return the node's name with white space encoded, since ShiViz allows none in a host name."""
    # Percent-encode. "%" and "\" are encoded too, to keep names distinct; "" becomes "%".
    return escape_controls(re.sub(r"[\s%\\\ufeff]", lambda match: quote(match[0]), node)) or "%"


def event_text(text: str) -> str:
    """Return `text` as one line that `PARSER` cannot mistake for a host and its clock."""
    # A word, one space and "{" would match the clock line, so the space is doubled.
    return re.sub(r"^(\S*) \{", r"\1  {", escape_controls(text))


def affected_nodes(view: TraceView, index: int) -> list[str]:
    """Return a row's actor, and the nodes that it connects, disconnects, partitions or heals."""
    row = view.rows[index]
    # Row 0 is the initial state, which is compared with itself.
    before = view.topologies[max(index - 1, 0)]
    after = view.topologies[index]
    # The (sender, receiver) pairs that this row blocks or unblocks.
    pairs = sorted({*before.blocked} ^ {*after.blocked})
    if row.link and row.link_label:
        pairs.append(row.link)
    return [*filter(None, [row.actor]), *(node for pair in pairs for node in pair)]


def log(view: TraceView) -> str:
    """Return the ShiViz log: two header lines, then two lines for each step of a node.

    Those two lines hold the step's description and the node's vector clock.
    """
    clocks: dict[str, dict[str, int]] = defaultdict(dict)
    sent: dict[tuple[str, int], dict[str, int]] = {}  # the clock of a sender at a step
    lines = [PARSER, ""]
    for number, row in enumerate(view.rows):
        ended = [a.message for a in view.arrows if a.message.ended_at == number]
        arriving = [message for message in ended if message.fate == DELIVERED]
        sending = [a.message.sender for a in view.arrows if a.message.sent_at == number]
        text = event_text(f"{row.headline} (t = {row.time})" if row.time else row.headline)
        for node in dict.fromkeys([*affected_nodes(view, number), *sending]):
            clock = clocks[node]
            host = host_name(node)
            # Merge in each sender's clock as of the send, then count the node's own event.
            for message in arriving:
                if message.receiver == node:
                    for name, count in sent.get((message.sender, message.sent_at), {}).items():
                        clock[name] = max(clock.get(name, 0), count)
            clock[host] = clock.get(host, 0) + 1
            sent[node, number] = dict(clock)
            lines += [text, f"{host} {json.dumps(clock, ensure_ascii=False)}"]
    return "\n".join(lines)
