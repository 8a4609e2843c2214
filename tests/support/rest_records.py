"""Search a scenario with and without reduction, and compare what each records of rests."""

from collections import defaultdict
from dataclasses import replace

from roamcheck import load
from roamcheck.checker.engines.compiled import engine
from roamcheck.model.interface import Predicate, Property, PropertyKind
from roamcheck.spec.rest import REST_FIELDS, REST_PROPERTIES
from roamcheck.spec.state import Subscriber

MAX_STATES = 20_000
RECORD = [name for name in REST_FIELDS if name.endswith("_since_rest")]


class Search:
    """A search's verdicts, and the records of rests with which it reaches each quiescent state."""

    def __init__(self, model, **options):
        self.records = defaultdict(set)  # by the state without its record
        every_slot = tuple(range(len(model.layout.slots)))
        spy = Property("spy", PropertyKind.QUIESCENT, (Predicate(every_slot, self.note),))
        model = replace(model, properties=(*model.properties, spy))
        self.result = engine.explore(model, workers=1, **options)
        self.verdicts = {name: type(v).__name__ for name, v in self.result.verdicts.items()}

    def note(self, state):
        subscribers = [value for value in state if isinstance(value, Subscriber)]
        record = {(s.me, name, x) for s in subscribers for name in RECORD for x in getattr(s, name)}
        blank = dict.fromkeys(RECORD, ())
        bare = tuple(replace(v, **blank) if isinstance(v, Subscriber) else v for v in state)
        self.records[bare].add(frozenset(record))

    def covers(self, other):
        """Return whether each quiescent state of `other` is reached, with no smaller record."""
        return all(
            any(record <= kept for kept in self.records.get(state, ()))
            for state, records in other.records.items()
            for record in records
        )


def explore_twice(scenario, properties=tuple(REST_PROPERTIES), **options):
    """Return the unreduced and the reduced search, or None if the first does not finish."""

    def both(model):
        full = Search(model, reduce=False, max_states=MAX_STATES)
        return (full, Search(model, reduce=True)) if full.result.complete else None

    # The repair's other invariants read several slots each, which leaves little to reduce.
    system = load(scenario, **options)
    return (system.select(properties) if properties else system).builder().with_model(both)
