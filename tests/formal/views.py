"""Describe a state of TLC and a state of roamcheck in the same terms.

A view is a set of facts, such as ("R", "b1", "f1", "b2", "s1") for an entry of b1's routing table.
It has all that nodes store or send, the links, the moves that are left, and the ghosts that say
what must be delivered. Empty and initial values have no fact.
The letters are those of spec/formal/.
"""

from dataclasses import astuple, fields
from itertools import zip_longest

from formal.translator import NONE
from roamcheck.model.compiler.layout import HALF_OPEN
from roamcheck.model.papers.budget import ScenarioBudget
from roamcheck.model.papers.overlay import Overlay
from roamcheck.spec import messages
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.state import Broker, Publisher, Subscriber

View = frozenset

# The specification's names for the first fields of each class. Later fields keep their own names.
MESSAGE_FIELDS = {
    messages.Sub: "f s t h X",
    messages.Uns: "f s t h X",
    messages.Mig: "s b t h",
    messages.Pub: "e for",
    messages.Rep: "e s",
    messages.Filters: "X",
    messages.BmigModular: "C b",
    messages.Btab: "R",
    messages.Fmig: "",
    messages.Bmig: "C O h",
    messages.Bquery: "s t h",
    messages.Bsub: "s S T h",
    messages.SubSince: "f s t t0",
    messages.UnsSince: "f s t t0",
    messages.PubFor: "e S",
    messages.Turn: "S",
    messages.BmigOnce: "C O",
    messages.BqueryNumber: "s t",
    messages.BsubClaim: "s F t c",
}


def message_text(kind, values):
    """Return a text such as "MIG(b=b1, s=s1, t=2)". Fields that are 0 or empty are left out."""
    listed = (f"{name}={value}" for name, value in sorted(values.items()) if value)
    return f"{kind}({', '.join(listed)})".replace("'", "")


# ---- TLC -----------------------------------------------------------------------------------------


def rows(function):
    """Return the (key, value) pairs of a function, which TLC may print as a record."""
    return function.items() if isinstance(function, dict) else function


def tlc_field(value):
    """Return a field of a message as nested lists, in the order in which roamcheck stores it."""
    if isinstance(value, list):
        return sorted(map(tlc_field, value))
    if not isinstance(value, dict):
        return value
    if value.keys() == {"t", "h"}:
        return [value["t"], value["h"]]
    if value.keys() == {"f", "z", "s"}:
        return [value["f"], value["z"], value["s"]]
    # What remains maps subscribers to timestamps, or to numbers.
    return sorted([s, *tlc_field(t)] if isinstance(t, dict) else [s, t] for s, t in value.items())


def tlc_message(message):
    values = {name: tlc_field(value) for name, value in message.items()}
    return message_text(values.pop("kind"), values)


def tlc_published_broker(b, node):
    yield from (("R", b, entry["f"], entry["z"], entry["s"]) for entry in node["R"])
    for s, stamp in rows(node["T"]):
        if (stamp["t"], stamp["h"]) != messages.UNKNOWN:
            yield "T", b, s, stamp["t"], stamp["h"]


def tlc_repaired_broker(b, node):
    for s, hop in rows(node["P"]):
        z = messages.LOST if hop == "lost" else hop
        yield from (("R", b, f, z, s) for f in node["F"][s])
        if z != NONE:
            yield "P", b, s, z
        if node["T"][s]:
            yield "T", b, s, node["T"][s]
        if node["A"][s] > 1:  # roamcheck does not store the first number
            yield "A", b, s, node["A"][s]
    yield from (("role", b, y, role) for y, role in rows(node["role"]) if role != NONE)


def tlc_view(w):
    """Yield the facts about the specification's variable `w`."""
    links = {tuple(sorted(link)) for link in w["links"]}
    for x, node in w["node"].items():
        for y in node["I"]:
            yield "I", x, y
            if tuple(sorted((x, y))) not in links:
                yield "has not noticed", x, y
        if "Q" in node:
            yield from (("Q", x, s, *queue) for s, queue in rows(node["Q"]) if queue)
            yield from (tlc_repaired_broker if "P" in node else tlc_published_broker)(x, node)
            continue
        yield from (("F", x, f) for f in node["F"])
        yield from (("asked", x, f) for f in node["asked"])
        if node["last"] != NONE:
            yield "last", x, node["last"]
        if node["t"]:
            yield "t", x, node["t"]
        if node["changed"]:
            yield "changed", x, node["changed"]
        if node["got"]:
            yield "got", x, *node["got"]
    for name in ("chan", "back"):
        yield from ((name, *ends, *map(tlc_message, queue)) for ends, queue in w[name])
    yield from (("link", *link) for link in links if {*link} <= w["hop"].keys())
    yield from (("hop", b, y) for b, y in rows(w["hop"]) if y != NONE)
    yield from (("leader", b) for b in w["leaders"])
    yield from (("turn", *turn) for turn in w["turns"])
    yield from (("done", move) for move in w["done"])
    yield from (("left", name.replace("_", "-"), n) for name, n in rows(w["left"]) if n)
    yield from (("roaming", s) for s in w["roaming"])
    for ghost in ("owed", "unrouted", "barred", "known", "gone"):
        yield from ((ghost, *row) for row in w[ghost])
    yield from (("published", c, *events) for c, events in rows(w["published"]) if events)


def is_recorded(fact, first_brokers):
    """Return whether roamcheck keeps this fact of TLC's, if publishers reach only these brokers.

    To save states, roamcheck records a rest only as far as a publication can depend on it.
    """
    if fact[0] == "known":
        return fact[3] in first_brokers
    return fact[0] != "gone" or bool(first_brokers)


# ---- roamcheck -----------------------------------------------------------------------------------


def lists(value):
    return [*map(lists, value)] if isinstance(value, tuple | list) else value


def roamcheck_message(message):
    names = zip_longest(MESSAGE_FIELDS[type(message)].split(), fields(message))
    keys = (name or field.name for name, field in names)
    values = dict(zip(keys, lists(astuple(message)), strict=True))
    return message_text(messages.kind(message), values)


def roamcheck_broker(broker):
    b = broker.me
    yield from (("I", b, y) for y in (*broker.neighbours, *broker.subscribers, *broker.publishers))
    yield from (("R", b, *entry) for entry in broker.routing)
    yield from (("Q", b, s, *queue) for s, queue in broker.queues)
    # With instant client links, the broker holds what is in flight to a subscriber that has left.
    for s, queue in broker.unreached:
        if queue:
            yield "chan", b, s, *map(roamcheck_message, queue)
    if isinstance(broker, ArrowBroker):
        yield from (("T", b, s, stamp.t) for s, stamp in broker.timestamps)
        yield from (("P", b, *row) for row in broker.directions)
        yield from (("A", b, *row) for row in broker.came)
        yield from (("role", b, *row) for row in broker.greeted)
    else:
        yield from (("T", b, s, *stamp) for s, stamp in broker.timestamps)


def roamcheck_client(client):
    c = client.me
    if client.attached:
        yield "I", c, client.broker
    if client.published:
        yield "published", c, *client.published
    if isinstance(client, Publisher):
        return
    yield from (("F", c, f) for f in client.wants)
    yield from (("asked", c, f) for f in client.asked)
    yield from (("owed", e, c) for e in client.owed)
    yield from (("unrouted", e, c) for e in client.owed_since_rest)
    yield from (("barred", e, c) for e in client.barred_since_rest)
    yield from (("known", c, f, b) for f, b in client.known_since_rest)
    yield from (("gone", c, f) for f in client.gone_since_rest)
    if client.last_filter_change:
        yield "changed", c, client.last_filter_change
    if client.broker:
        yield "last", c, client.broker
    if client.sent:
        yield "t", c, client.sent
    if client.received:
        yield "got", c, *client.received


def roamcheck_view(name, value):
    """Yield the facts about one slot of a state. `name` is the slot's name in the layout."""
    match name, value:
        case _, Broker():
            yield from roamcheck_broker(value)
        case _, Subscriber() | Publisher():
            yield from roamcheck_client(value)
        case _, Overlay():
            yield from (("link", *link) for link in value.links)
            yield from (("hop", b, y) for b, y in value.parents if y)
            yield from (("leader", b) for b, y in value.parents if not y or b in value.tops)
            yield from (("turn", path[1], path[0]) for path in value.turning)
        case _, ScenarioBudget():
            yield from (("done", move) for move in value.fired)
            yield from (("left", *row) for row in value.left if row[1])
            yield from (("roaming", s) for s in value.roaming)
        case _, () | False:
            return
        case (x, y), _:
            yield "chan", x, y, *map(roamcheck_message, value)
        case ("back", x, y), _:
            yield "back", x, y, *map(roamcheck_message, value)
        case (tag, x, y), True if tag == HALF_OPEN:
            yield "has not noticed", x, y
        case _:
            raise ValueError(f"the specification has nothing like the slot {name}")
