"""Warn if nodes read a value that is computed at import and differs between real processes.

With `PROCESS_ID = uuid4()`, each real process gets its own ID. In a check, all nodes share one
import, so they never see the IDs differ. `ImportFlow` finds such values, and `Reader` follows the
nodes' code to see which of them it uses.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from roamcheck.nodes.analysis.import_flow import ImportFlow
from roamcheck.nodes.analysis.import_values import (
    SET_ORDER,
    Source,
)
from roamcheck.nodes.analysis.origins import Origin, origin_of
from roamcheck.nodes.analysis.syntax_trees import (
    parse_functions,
)
from roamcheck.nodes.support.inspection import is_a
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .external import declaration, reads_clock
from .shared_state import SharedState
lazy from .import_reads import Reader, node_code

ADVICE = {SET_ORDER: "use sorted(...) there", "hash()": "use zlib.crc32 or hashlib there"}
OWN_VALUE = "pass each node its own value as an argument"
# The advice for a timestamp. Passed as an argument, it would still be the real machine's time.
OWN_STAMP = "it is also the machine's time, so take the stamp in a node's __init__ or handler"


class ImportTime:
    """Finds the warnings about import-time values for the node classes `kinds`.

    `shared` holds the scan of their code.
    """

    def __init__(self, shared: SharedState, kinds: Sequence[object]) -> None:
        self.shared = shared
        self.kinds = kinds
        self.flow = ImportFlow()
        self.progress: tuple[int, int] | None = None  # how much code `found` covers
        self.found: dict[str, CodedWarning] = {}  # by variable
        self.places: set[str] = set()  # the lines that `found` names

    def warnings(self, executed: dict[int, Any]) -> Iterable[CodedWarning]:
        """Return one warning for each varying import-time value that the nodes use.

        `executed` has the addresses of the code that is known to have run.
        """
        scan = self.shared.scan
        if (progress := (len(scan.code), len(executed))) == self.progress:
            return self.found.values()
        self.progress = progress
        spaces = {id(space): space for _, space in scan.code.values()}
        spaces |= {id(vars(module)): vars(module) for module in scan.modules}
        kinds = [kind for kind in self.kinds if is_a(kind, type)]
        own = {key: space for key, space in spaces.items() if origin_of(space) is Origin.USER}
        for space in own.values():
            self.flow.module(space)
        if not self.flow.has_sources:
            return ()
        reader = Reader(self.flow, scan.visited, self.shared.is_harmless)
        code = [entry for entry in scan.code.values() if id(entry[1]) in own]
        functions, _ = parse_functions(node_code(code, kinds, executed))
        for source in reader.sources_read(functions):
            clock = clock_name(source.cause)
            if clock in self.shared.harmless:
                continue
            advice = ADVICE.get(source.cause, OWN_VALUE)
            if clock and self.shared.traits.names_clock():
                advice = OWN_STAMP
            self.found.setdefault(source.variable or source.place, warning(source, advice))
            self.places.add(source.place)
        return self.found.values()


def clock_name(cause: str) -> str | None:
    """Return the clock's name, such as "datetime.now", if `cause` is a call of a clock."""
    name = ".".join(cause.removesuffix("()").split(".")[-2:])
    return name if reads_clock(name) else None


def warning(source: Source, advice: str) -> CodedWarning:
    text = (
        f"{source.variable or 'a value'} depends on {source.cause} at {source.place}, so it differs"
        f" between real processes, but here all nodes share one import; {advice}"
    )
    if source.variable:
        text += f", or if no result depends on it, add {declaration(source.variable)}"
    return CodedWarning(Code.IMPORT_TIME_VALUE, text, subject=source.variable or None)
