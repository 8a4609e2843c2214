"""Translate a scenario file into an element of the constant `Scenarios` of spec/formal/.

This module imports nothing of roamcheck, so a mistake in roamcheck's parser, defaults or matching
of filters shows as a difference between the two checkers.
"""

import operator

# What a world assumes, unless the scenario says otherwise.
WORLDS = {
    "ideal": {"notice": "together", "bounce": "atomic"},
    "real": {"notice": "apart", "bounce": "later"},
}
# The readings that the specification has. The first value of each is the default.
READINGS = {
    "queue": ("per-entry", "per-subscriber"),
    "hop-test": ("message", "listed"),
    "children": ("all-but-old", "neither-old-nor-new"),
    "return-to": ("original", "table"),
    "reroot": ("every-changed-hop", "joiner-only"),
}
BUDGETS = {
    *("publish", "client-moves", "broker-moves", "merges"),
    *("link-failures", "crashes", "losses"),
}
MESSAGE_KINDS = "SUB UNS PUB MIG REP FILTERS BMIG BTAB FMIG BQUERY BSUB TURN"
COMPARISONS = {
    **{name: getattr(operator, name) for name in ("eq", "ne", "lt", "le", "gt", "ge")},
    "in": lambda value, choices: value in choices,
    "prefix": lambda value, prefix: str(value).startswith(prefix),
}
NONE = "none"


class UnspecifiedError(Exception):
    """The scenario or a reading uses something that the specification leaves out."""


class Set(list):
    """A TLA+ set, whose elements need not be hashable. A plain list is a sequence."""


def expression(value):
    """Return the TLA+ text of a value. A dict is a record, so its keys must be identifiers."""
    if isinstance(value, bool | int):
        return str(value).upper()
    if isinstance(value, str):
        return f'"{value}"'
    if isinstance(value, dict) and value:
        fields = (f"{key.replace('-', '_')} |-> {expression(each)}" for key, each in value.items())
        return f"[{', '.join(fields)}]"
    elements = ", ".join(map(expression, value))
    return f"{{{elements}}}" if isinstance(value, Set) else f"<<{elements}>>"


def matches(conditions, attributes):
    """Return whether an event with these attributes meets all conditions of a filter."""

    def meets(key, comparison, operand):
        if comparison == "exists":
            return (key in attributes) == operand
        return key in attributes and COMPARISONS[comparison](attributes[key], operand)

    return all(
        meets(key, comparison, operand)
        for key, condition in conditions.items()
        for comparison, operand in (
            condition if isinstance(condition, dict) else {"eq": condition}
        ).items()
    )


def parents(network):
    """Return each broker's next hop towards its leader."""
    parent = dict.fromkeys(network["leaders"], NONE)
    links = network.get("links", [])
    for _ in links:  # each round reaches at least one more broker
        for one, other in links:
            if one in parent:
                parent.setdefault(other, one)
            elif other in parent:
                parent[one] = other
    return parent


def listed_move(move, events):
    """Return the record of a move. `x` is who moves, and `y` is where to, or with what."""
    if move["do"] == "publish":
        x, y = events[move["event"]]["from"], move["event"]
    elif move["do"] == "link-down":
        x, y = move["link"]
    else:
        x = move.get("subscriber") or move.get("publisher") or move["broker"]
        y = move.get("to") or move.get("filter") or move.get("state") or NONE
    return {
        "id": move["id"],
        "do": move["do"],
        "x": x,
        "y": y,
        "after": Set(move.get("after", [])),
        "quiescent": move.get("when") == "quiescent",
    }


def refuse_unspecified(scenario, readings):
    """Raise UnspecifiedError if the specification cannot express the scenario."""
    assume = scenario.get("assume", {})
    unspecified = [key for key in ("overlay", "readings") if key in scenario]
    unspecified += sorted(scenario.get("free", {}).keys() - BUDGETS)
    unspecified += [
        f"{name}={value}" for name, value in readings.items() if value not in READINGS.get(name, ())
    ]
    if assume.get("in-flight", "returned") != "returned":
        unspecified.append("in-flight")
    if assume.get("notice", "apart") not in ("apart", "together"):
        unspecified.append("notice")
    if any("replay" in move for move in scenario.get("moves", [])):
        unspecified.append("replay")
    if unspecified:
        raise UnspecifiedError(f"the specification leaves out {', '.join(unspecified)}")


def translate(scenario, protocol, world, readings):
    """Return the TLA+ record for a parsed scenario file. Raises UnspecifiedError."""
    refuse_unspecified(scenario, readings)
    assume = WORLDS[world] | scenario.get("assume", {})
    filters = scenario["filters"]
    events = scenario.get("events", {})
    moves = scenario.get("moves", [])
    clients = scenario.get("publishers", {}) | scenario["subscribers"]
    parent = parents(scenario["network"])
    record = {
        "protocol": protocol,
        "readings": {name: values[0] for name, values in READINGS.items()} | readings,
        "names": sorted({*parent, *clients, *filters}),
        "brokers": Set(parent),
        "parent": parent,
        "subscribers": Set(scenario["subscribers"]),
        "clients": {
            name: {"at": client.get("at", NONE), "filters": Set(client.get("filters", []))}
            for name, client in clients.items()
        },
        "events": {
            name: {
                "from": event["from"],
                "matches": Set(f for f in filters if matches(filters[f], event["attributes"])),
            }
            for name, event in events.items()
        },
        "settled": scenario.get("start", {}).get("subscriptions", "settled") == "settled",
        "moves": Set(listed_move(move, events) for move in moves),
        "unlisted": Set(e for e in events if all(move.get("event") != e for move in moves)),
        "free": dict.fromkeys(sorted(BUDGETS), 0) | scenario.get("free", {}),
        "assume": {
            "notice": assume["notice"],
            "bounce": assume["bounce"],
            "clients": assume.get("client-links", "queued"),
            "radio": assume.get("radio", "reliable"),
            "lossy": Set(assume.get("lossy") or MESSAGE_KINDS.split()),
        },
    }
    return expression(record)
