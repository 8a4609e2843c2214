"""The search of a scope, against the reference explorer and against runs with real numbers."""

import dataclasses
from dataclasses import replace
from random import Random

import numpy as np
import pytest

import roamcheck
from roamcheck.checker.engines import reference
from roamcheck.checker.papers.hunts.hunter import Hunter
from roamcheck.checker.papers.scopes.scopes import load_scopes
from roamcheck.checker.papers.scopes.search import ScopeSearch
from roamcheck.checker.support.options import EngineOptions
from roamcheck.model.compiler.layout import BUDGET, ENVIRONMENT_SLOT
from roamcheck.model.interface import Disabled, Footprint, fire
from roamcheck.model.papers.build import build
from roamcheck.spec.messages import Ack, Frame
from roamcheck.spec.repaired.mftr_alg2_events import on_pub_of_publisher
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Broker, Line, Publisher, Send, Subscriber
from support.tables import sample

REPAIR = {"protocol": "mft-pubsub-r"}
FRAMES = {**REPAIR, "reading": {"acknowledged-links": "on"}, "assumptions": {"radio": "silent"}}


def searched(reduce=True, max_states=None, **keywords):
    """Return a scope's model, its last search and its result."""
    system = load_scopes(**keywords)
    options = EngineOptions(reduce=reduce, max_states=max_states)
    scope_search = ScopeSearch(system.hunt, lambda finding: None, options)
    list(scope_search.close(system.scopes[0]))
    return *scope_search.latest, scope_search.results[0]


def all_states(search):
    return search.normal_states(np.arange(search.states))


@pytest.mark.parametrize(
    ("keywords", "states", "rest_states"),
    sample(
        [
            ({"brokers": 1}, 768, 108),
            ({"brokers": 2}, 65_075, 1_136),
            ({"brokers": 2, "pending": 2}, 109_201, 1_140),
            ({"brokers": 3}, 4_435_891, 10_961),
            ({"brokers": 3, "concurrent_moves": 1}, 110_131, 4_033),
        ],
        rows=1,
    ),
)
def test_the_numbers_of_states(keywords, states, rest_states):
    """A move that is never enabled would shrink the search, and change nothing else."""
    result = roamcheck.check(**REPAIR, **keywords)
    assert result.passes_strict
    assert [(scope.states, scope.rest_states) for scope in result.scopes] == [(states, rest_states)]


def with_normal_steps(model, form):
    """Return the model in which each step reads all slots, and ends in the normal form."""
    slots = tuple(range(len(model.layout.slots)))

    def normal(step):
        def act(context):
            after = fire(model, step, tuple(context[slot] for slot in slots))
            if isinstance(after, Disabled):
                return after
            context.update(enumerate(form.of(after)))

        return replace(step, act=act, footprint=Footprint(reads=slots), cost=None)

    return replace(model, steps=tuple(map(normal, model.steps)), properties=())


@pytest.mark.parametrize(
    "keywords",
    [
        {**REPAIR, "brokers": 1, "concurrent_moves": 1},
        {**REPAIR, "brokers": 1, "pending": 2, "world": "ideal"},
        {**REPAIR, "brokers": 2, "concurrent_moves": 1, "kinds": ["link-down", "merge"]},
        {**FRAMES, "brokers": 1, "kinds": ["client-move"]},
        {**FRAMES, "brokers": 1, "kinds": ["subscribe"], "pending": 2, "losses": 2},
        {**FRAMES, "protocol": "mft-pubsub", "brokers": 1, "kinds": ["client-move"]},
        {"protocol": "phoenix", "brokers": 1, "assumptions": {"client-links": "instant"}},
    ],
)
def test_the_reference_explorer_finds_the_same_states(keywords):
    _, search, result = searched(reduce=False, **keywords)
    counts = reference.explore(with_normal_steps(search.model, search.normal.form)).counts
    assert result.is_closed
    assert (counts.states, counts.transitions) == (result.states, result.transitions)
    assert counts.quiescent == result.rest_states


def after_publication(extra_sends):
    def changed(i, z, m, rules):
        i, sends = on_pub_of_publisher(i, z, m, rules)
        return Reaction(i, (*sends, *extra_sends(i, m, sends)))

    return roamcheck.variant("mft-pubsub-r", replace={on_pub_of_publisher: changed})


FAULTS_OF_RECORDS = {
    "no-duplicate": {"protocol": after_publication(lambda i, m, sends: sends)},
    "no-phantom": {
        "protocol": after_publication(
            lambda i, m, sends: [Send(s, m) for s in i.subscribers if not sends]
        )
    },
    "publisher-order": {**REPAIR, "events": 2, "concurrent_moves": 2},
    "delivered": {**REPAIR, "assumptions": {"in-flight": "lost"}},
}


@pytest.mark.parametrize("name", FAULTS_OF_RECORDS)
def test_the_normal_form_erases_no_violation(name):
    """The step that violates a property may also finish its event."""
    keywords = {**FAULTS_OF_RECORDS[name], "brokers": 1, "properties": [name]}
    assert roamcheck.check(**keywords)[name].failed
    scope_model, search, _ = searched(reduce=False, **keywords)
    model, form = search.model, search.normal.form
    (predicate,) = build(scope_model.layout, [name]).properties[0].predicates

    def fails(state):
        return predicate.fails(tuple(state[slot] for slot in predicate.reads))

    successors = [fire(model, step, s) for s in all_states(search)[-600:] for step in model.steps]
    outcomes = {(fails(s), fails(form.of(s))) for s in successors if not isinstance(s, Disabled)}
    assert outcomes == {(False, False), (True, True)}


def test_symmetry_keeps_one_state_of_each_orbit():
    keywords = {"protocol": "phoenix", "brokers": 3, "concurrent_moves": 1}
    model, search, _ = searched(**keywords)
    names = model.layout.names

    def renamed(state, rename):
        return frozenset(zip(map(rename, names), map(rename, state), strict=True))

    orbits = [
        frozenset(renamed(state, rename) for rename in model.symmetry.renamings)
        for state in all_states(search)
    ]
    unreduced, search, _ = searched(reduce=False, **keywords)
    expected = {
        frozenset((name, without_leaders(value)) for name, value in zip(names, state, strict=True))
        for state in all_states(search)
    }
    assert unreduced.has_leaders
    assert len(set(orbits)) == len(orbits)
    assert frozenset().union(*orbits) == expected


def without_leaders(value):
    if not hasattr(value, "parents"):
        return value
    return replace(value, parents=tuple((b, None) for b, _ in value.parents))


# ---- runs with real numbers, and a normal form that shares no code with the product's ------------

RECORDS = ("owed", "received", "published", "has", "unwanted")
RECORDS += ("owed_since_rest", "barred_since_rest", "link_seen")


def mapped(value, change, field=""):
    """Apply `change(field, leaf)` to each string and integer."""
    if dataclasses.is_dataclass(value):
        names = [each.name for each in dataclasses.fields(value)]
        return replace(value, **{f: mapped(getattr(value, f), change, f) for f in names})
    if hasattr(value, "_fields"):
        return type(value)(*(mapped(x, change, f) for f, x in value._asdict().items()))
    if isinstance(value, tuple):
        return tuple(mapped(item, change, field) for item in value)
    return change(field, value) if type(value) in (str, int) else value


def leaves(slots):
    found = []
    mapped(tuple(slots.values()), lambda field, leaf: found.append((field, leaf)) or leaf)
    return found


def is_event(leaf):
    return isinstance(leaf, str) and leaf[:1] == "e"


def events_in_play(slots):
    s = slots["s1"]
    held = {leaf for field, leaf in leaves(slots) if is_event(leaf) and field not in RECORDS}
    return held | {*s.owed, *s.owed_since_rest} - set(s.received)


def by_hand(slots):
    """Return the normal form of a state with one subscriber and at most one event in play."""
    in_play = events_in_play(slots)
    slots = dict(slots, p1=replace(slots["p1"], broker=None))
    for client in ("s1", "p1"):
        own = slots[client]
        kept = {f: tuple(e for e in getattr(own, f, ()) if e in in_play) for f in RECORDS}
        slots[client] = replace(own, **{f: kept[f] for f in RECORDS if hasattr(own, f)})
    fields = ("t", "base", "sent", "came", "last_filter_change")
    numbers = sorted({0, 1, *(n for f, n in leaves(slots) if f in fields and type(n) is int)})

    def change(field, leaf):
        if field in fields and type(leaf) is int:
            return numbers.index(leaf)
        return "e1" if is_event(leaf) else leaf

    return with_least_frames({name: mapped(value, change) for name, value in slots.items()})


def with_least_frames(slots):
    if slots["s1"].link_end is None:
        return slots
    lines = {}
    for name, node in slots.items():
        if isinstance(node, Broker):
            lines |= {(name, z): node.line(z) for z in (*node.neighbours, *node.subscribers)}
        elif isinstance(node, Subscriber | Publisher) and node.attached:
            lines[name, node.broker] = node.link_end

    def direction(channel, message):
        return channel if isinstance(message, Frame) else channel[::-1]

    channels = {name: value for name, value in slots.items() if type(name) is tuple}
    channels = {name: value for name, value in channels.items() if len(name) == 2}
    numbers = [(end, line.first) for end, line in lines.items()]
    numbers += [(end[::-1], line.expected) for end, line in lines.items()]
    numbers += [(direction(c, m), m.number) for c, queue in channels.items() for m in queue]

    def least(end, number):
        return number + 1 - min(n for owner, n in numbers if owner == end)

    slots = dict(slots)
    for channel, queue in channels.items():
        assert all(isinstance(m, Frame | Ack) for m in queue)
        slots[channel] = tuple(
            replace(m, number=least(direction(channel, m), m.number)) for m in queue
        )
    for end, line in lines.items():
        first, expected = least(end, line.first), least(end[::-1], line.expected)
        lines[end] = replace(line, first=first, expected=expected)
    for name, node in slots.items():
        own = sorted((z, line) for (me, z), line in lines.items() if me == name)
        if isinstance(node, Broker):
            slots[name] = node.with_lines(tuple(row for row in own if row[1] != Line()))
        elif own:
            slots[name] = replace(node, link_end=own[0][1])
    return slots


def random_move(network, rng, brokers, event):
    u, v = rng.choice(brokers), rng.choice(brokers)
    moves = [
        [("attach", "s1", u)],
        [("detach", "s1", "")],
        [("subscribe", "s1", "f1")],
        [("unsubscribe", "s1", "f1")],
        [("crash", u, "durable")],
        *([(do, u, v)] for do in ("link-down", "merge", "migrate") if u != v),
        *([("lose", *step[1:])] for step in network.enabled[:1] if step[0] == "deliver"),
    ]
    if event is not None:
        moves += [[("attach", "p1", u), ("publish", "p1", event), ("detach", "p1", "")]] * 2
    return rng.choice(moves)


@pytest.mark.parametrize(
    "keywords",
    sample(
        [
            {**REPAIR, "brokers": 1},
            {**REPAIR, "brokers": 2},
            {**REPAIR, "brokers": 2, "world": "ideal", "concurrent_moves": 1},
            {**FRAMES, "brokers": 1},
            {**FRAMES, "brokers": 2, "concurrent_moves": 1},
        ],
        rows=1,
        seed=1,
    ),
)
def test_runs_with_real_numbers_visit_only_known_normal_forms(keywords):
    model, search, result = searched(reduce=False, **keywords)
    names = [name for name in model.layout.names if name != BUDGET]
    budget = model.layout.budget
    known = {state[:budget] + state[budget + 1 :] for state in all_states(search)}
    hunter = Hunter(replace(model.hunt, moves=range(1, 1_000)))
    concurrent_moves = keywords.get("concurrent_moves", 2)
    rng = Random(1)
    highest = publications = 0
    for _ in range(4):
        network = hunter.start(rng.choice(model.setups(is_symmetric=False)))
        events = iter(range(1, 1_000, 7))
        moves_left = concurrent_moves
        for _ in range(400):
            if not network.enabled:
                network.record_rest()  # as the next move would
            slots = {
                n: network.overlay if n == ENVIRONMENT_SLOT else network.value(n) for n in names
            }
            assert tuple(by_hand(slots).values()) in known, network.steps
            if not network.enabled and not any(map(model.has_many_copies, slots.values())):
                moves_left = concurrent_moves
            if network.enabled and rng.random() < (0.6 if moves_left else 0.8):
                network.take(rng.choice(network.enabled))
            else:
                event = None if events_in_play(slots) else f"e{next(events, 1)}"
                move = random_move(network, rng, [*model.layout.broker], event)
                is_free = len(move) > 1 or move[0][0] == "lose"  # a publication or a loss
                if not moves_left and not is_free:
                    continue
                for step in move:
                    is_taken = network.take(step)
                    while own := [step for step in network.enabled if "p1" in step]:
                        network.take(own[0])
                moves_left -= is_taken and not is_free
        highest = max(highest, network.value("s1").sent)
        publications += len(network.value("p1").published)
        assert not network.failures
    assert result.is_closed
    assert highest > 15
    assert publications > 15


@pytest.mark.parametrize(
    "keywords",
    sample(
        [
            {**REPAIR, "mutant": "mftr-3-l35-not-turned"},
            {**REPAIR, "mutant": "mftr-3-l38-claims"},
            {**FRAMES, "mutant": "mftr-3-l38-claims"},
            {"protocol": "mft-pubsub", "filters": 2},
        ],
        rows=1,
    ),
)
def test_a_view_decides_its_predicate(keywords):
    model, search, _ = searched(brokers=2, max_states=6_000, **keywords)
    states = all_states(search)
    plain = build(model.layout, model.hunt.config.properties)
    results = set()
    for viewed, prop in zip(model.model.properties, plain.properties, strict=False):
        for with_views, predicate in zip(viewed.predicates, prop.predicates, strict=True):
            by_views = {}
            for state in states if with_views.projections else ():
                key = tuple(view(state[slot]) for slot, view in with_views.projections.items())
                fails = predicate.fails(tuple(state[slot] for slot in predicate.reads))
                assert by_views.setdefault(key, fails) == fails, prop.name
                results.add(fails)
    assert results == {True, False}
