"""Faults in the search's shortcuts, each of which gives a wrong `holds` that the audit exposes."""

from dataclasses import dataclass, replace

import pytest

from roamcheck import Inject, Network, Node, check
from roamcheck.checker.engines.memoized import memo_tables, predicate_memo
from roamcheck.model.classes import merging, views
from roamcheck.model.compiler.predicates import projections
from roamcheck.nodes.objects import thawing, traversal


def told(node, *messages, **options):
    return Network({"n": node}, moves=[[Inject("n", message) for message in messages]], **options)


class Counter(Node):
    def __init__(self):
        self.count = 0
        self.limit = 2
        self.is_full = False

    def receive(self, sender, message):
        self.count += 1
        self.is_full = self.count > self.limit


class Aliased(Node):
    def __init__(self):
        self.inbox = self.log = []

    def receive(self, sender, message):
        self.inbox.append(message)


class Log(Node):
    def __init__(self):
        self.log = []

    def receive(self, sender, message):
        self.log += message if isinstance(message, list) else [message]


class Typed(Node):
    def __init__(self):
        self.value = 0

    def receive(self, sender, message):
        self.value = message == "flag" or 1


@dataclass(frozen=True)
class FrozenLog:
    log: tuple = ()
    limit: int = 2

    @property
    def count(self):
        return len(self.log)

    def receive(self, sender, message):
        return replace(self, log=(*self.log, message))


def is_not_full(n):
    return not n.is_full


def is_below_limit(n):
    return n.count <= n.limit


def has_no_x(n):
    return "x" not in n.log


def is_a_number(n):
    return type(n.value) is int


def x_is_not_first(n):
    return n.log[:1] != ["x"]


def wrap(patch, owner, name, replacement):
    """Replace a function by `replacement(original, *arguments)`."""
    original = getattr(owner, name)
    patch.setattr(owner, name, lambda *args, **kwargs: replacement(original, *args, **kwargs))


def freezing_rounds_a_counter_down(patch):
    def attributes(original, *args):
        stored = original(*args)
        return stored | {"count": min(stored["count"], 1)} if "count" in stored else stored

    patch.setattr(traversal, "FastFreezer", traversal.Freezer)
    wrap(patch, traversal.Freezer, "attributes", attributes)
    return told(Counter(), 1, 2, 3, always=[is_not_full])


def freezing_takes_true_for_one(patch):
    patch.setattr(traversal, "FastFreezer", traversal.Freezer)
    patch.setattr(traversal, "TRUE", 1)
    return told(Typed(), "number", "flag", always=[is_a_number])


def freezing_drops_the_end_of_a_message(patch):
    def content(original, freezer, value, *args):
        terms = original(freezer, value, *args)
        return terms[:-1] if value == ["a", "x"] else terms

    patch.setattr(traversal, "FastFreezer", traversal.Freezer)
    wrap(patch, traversal.Freezer, "content", content)
    return told(Log(), ["a", "x"], always=[has_no_x])


def thawing_separates_aliases(patch):
    def run(original, thawer):
        node = original(thawer)
        if isinstance(node, Aliased):
            node.log = [*node.log]
        return node

    wrap(patch, thawing.Thawer, "run", run)
    return told(Aliased(), "x", always=[has_no_x])


def thawing_sorts_a_list(patch):
    def run(original, thawer):
        node = original(thawer)
        if isinstance(node, Log):
            node.log.sort()
        return node

    wrap(patch, thawing.Thawer, "run", run)
    return told(Log(), ["x", "a"], always=[x_is_not_first])


def analysis_misses_a_field_of_a_class_node(patch):
    patch.setattr(views, "fields_read", lambda *_: ("limit",))
    return told(Counter(), 1, 2, 3, always=[is_below_limit])


def analysis_misses_the_field_behind_a_property(patch):
    patch.setattr(projections, "fields_behind", lambda *_: ("limit",))
    return told(FrozenLog(), 1, 2, 3, always=[is_below_limit])


def projection_keeps_only_a_length(patch):
    def getter(fields, kind):
        return lambda node: (len(node.log),)

    patch.setattr(projections, "field_getter", getter)
    moves = [Inject("n", "a"), Inject("n", "x")]
    return Network({"n": FrozenLog()}, may=moves, at_most=1, always=[has_no_x])


def projection_puts_all_values_in_one_class(patch):
    patch.setattr(predicate_memo.ValueClasses, "__missing__", lambda *_: 0)
    return told(Counter(), 1, 2, 3, always=[is_not_full])


def memo_of_handlers_ignores_the_message(patch):
    patch.setattr(merging, "call_key", lambda call: call.event)
    moves = [Inject("n", "a"), Inject("n", "x")]
    return Network({"n": Log()}, may=moves, at_most=1, always=[has_no_x])


def memo_of_steps_ignores_the_node(patch):
    wrap(patch, memo_tables.MemoTables, "key_function", lambda *_: lambda row: None)
    return Network({"n": FrozenLog()}, may=[Inject("n", 1)], at_most=3, always=[is_below_limit])


def memo_of_steps_loses_a_step(patch):
    def evaluate(original, tables, action, footprint, row, patches, key):
        outcomes = original(tables, action, footprint, row, patches, key)
        if "x" not in dict(action.step.arguments)["message"]:
            return outcomes
        patches[key] = ()
        return ()

    wrap(patch, memo_tables.MemoTables, "evaluate_action", evaluate)
    return told(FrozenLog(), "a", "x", always=[has_no_x])


def memo_of_a_property_is_corrupted_during_the_search(patch):
    # Only the search's own table has the wrong entry: any new evaluation is right.
    calls = []

    def compute(original, memo, row, key):
        calls.append(row)
        result = memo.results[key] = len(calls) != 2 and original(memo, row, key)
        return result

    wrap(patch, predicate_memo.PredicateMemo, "compute", compute)
    return told(FrozenLog(), "x", always=[has_no_x])


class Reordered(Node):
    def __init__(self):
        self.table = {"p": 1, "q": 1}

    def receive(self, sender, message):
        self.table = dict(reversed(self.table.items()))


def p_is_first(n):
    return [*n.table] == ["p", "q"]


def pool_misses_a_later_dict_order(patch):
    patch.setattr(views.VariantPool, "add", lambda *_: None)
    return told(Reordered(), "x", always=[p_is_first])


FAULTS = [
    freezing_rounds_a_counter_down,
    freezing_takes_true_for_one,
    freezing_drops_the_end_of_a_message,
    thawing_separates_aliases,
    thawing_sorts_a_list,
    analysis_misses_a_field_of_a_class_node,
    analysis_misses_the_field_behind_a_property,
    projection_keeps_only_a_length,
    projection_puts_all_values_in_one_class,
    pool_misses_a_later_dict_order,
    memo_of_handlers_ignores_the_message,
    memo_of_steps_ignores_the_node,
    memo_of_steps_loses_a_step,
    memo_of_a_property_is_corrupted_during_the_search,
]


@pytest.mark.parametrize("plant", FAULTS)
def test_the_audit_alone_exposes_a_wrong_holds(plant):
    with pytest.MonkeyPatch.context() as patch:
        # A lost step may be a move, which then seems unused.
        assert check(plant(patch), audit=0, accept="unused-move").exit_code == 0
    with pytest.MonkeyPatch.context() as patch:
        network = plant(patch)
        result = check(network, accept="unused-move")
    assert result.exit_code == 3
    assert result.audit.disagreement is not None
    assert check(network).exit_code == 1
