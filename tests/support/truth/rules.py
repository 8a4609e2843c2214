"""The meaning of each kind of sentence: a pattern, and a function that says whether it is true.

A function gets the `Place` of the sentence, and then the groups of the pattern. In a pattern, `@`
stands for a name or a number, and `%` for any text.
"""

import re
from collections import defaultdict
from itertools import pairwise

from roamcheck.checker.counterexamples.wording.display import display_violation

from .facts import content, event_in, words

RULES = defaultdict(list)  # by the part of the output
MOVES = ("publish", "subscribe", "unsubscribe", "attach", "detach", "migrate", "merge", "crash")
MOVES += ("link-down", "link-up")
FAULTS = ("lose", "miss", "delay", "repeat")


class Place:
    """The step of which a sentence speaks. `s` and `e` are the violation's subscriber and event."""

    def __init__(self, facts, k):
        self.facts, self.k, self.end = facts, k, facts.end
        self.old, self.new = facts.states[max(k - 1, 0)], facts.states[k]
        self.s, self.e = facts.values.get("subscriber"), facts.values.get("event")

    @property
    def step(self):
        return self.facts.step(self.k)

    def at(self, k):
        return Place(self.facts, int(k))

    def does(self, *actions, **arguments):
        return self.step.action in actions and arguments.items() <= self.step.arguments.items()

    def find(self, hops, sender, receiver, text):
        """Return the hops from `sender` to `receiver` (None for any) that `text` describes."""

        def is_described(message):
            if text == "the event":
                return event_in(message) == self.e
            return text in (words(message), words(content(message)))  # a clue omits the frame

        ends = (h for h in hops if sender in (None, h.sender) and receiver in (None, h.receiver))
        return [hop for hop in ends if is_described(hop.message)]

    def holds(self, part, sentence):
        """Return whether a clause that is quoted in a longer sentence is true."""
        matches = ((pattern.fullmatch(sentence), check) for pattern, check in RULES[part])
        return next((check(self, *match.groups()) for match, check in matches if match), False)


def rule(parts, *patterns):
    def register(check):
        for pattern in patterns:
            compiled = re.compile(pattern.replace("@", r"([\w∞]+|\(lost\))").replace("%", "(.+?)"))
            for part in parts.split():
                RULES[part].append((compiled, check))
        return check

    return register


def names(text):
    return [] if text in (None, "none") else [*filter(None, re.split(", | and to | and ", text))]


# ---- headlines -----------------------------------------------------------------------------------


@rule("headline", "@ receives % from @(, late)?")
def receives(p, v, text, u, late):
    return p.find(p.step.received, u, v, text) and bool(late) == ("late" in p.step.arguments)


@rule("headline", "@ learns that % was not delivered to @")
def learns_of_failure(p, u, text, v):
    return p.find(p.old.returning - p.new.returning or p.step.got_back, u, v, text)


@rule("headline", "@ learns that @ has received %")
def learns_of_receipt(p, u, v, text):
    return p.does("acknowledge") and any(
        p.find(s.received, u, v, text) for s in p.facts.steps(1, p.k)
    )


@rule("headline", "@ treats % as undelivered, although @ has it")
def doubts(p, u, text, v):
    return p.does("doubt") and any(p.find(s.received, u, v, text) for s in p.facts.steps(1, p.k))


@rule("headline", "the radio loses % from @ to @")
def radio_loses(p, text, u, v):
    return (
        p.does("lose", "miss", to=v)
        and words(p.step.head) == text
        and not p.find(p.step.received, u, v, text)
        and p.step.arguments["from"] == u
    )


@rule("headline", "% from @ to @ is delayed")
def is_delayed(p, text, u, v):
    return words(p.step.head) == text and ((u, v), p.step.head) in p.new.overlay.late


@rule("headline", "the timer of @ for @ fires( early)?: it retransmits unacknowledged messages")
def retransmits(p, u, v, early):
    return p.does("repeat" if early else "timeout") and any(h[:2] == (u, v) for h in p.step.sent)


@rule("headline", "@ detects that its link to @ is down")
def detects(p, u, v):
    return (u, "link_down", (v,)) in p.step.calls and not p.old.is_linked(u, v)


@rule("headline", "the next (period) begins", "(half) the period is over: a broker whose .*")
def time_passes(p, action):
    return p.does(action)


@rule("headline", "@, the leader, begins a round")
def begins_round(p, b):
    return p.does("beat", broker=b) and p.new.parent(b) is None


@rule("headline", "@ has missed too many rounds and becomes a leader")
def stands(p, b):
    (member,) = (each for each in p.old.overlay.members if each.me == b)
    return member.missed > p.old.overlay.misses and p.new.parent(b) is None


@rule("headline", "the heartbeat of the new leader reaches @, which reverses its next hop")
def turns(p, b):
    old = None if b in p.old.overlay.tops else p.old.parent(b)
    return p.does("turn", broker=b) and old != p.new.parent(b)


@rule("headline", "@ migrates(?: from @)? to @")
def migrates(p, b, old, new):
    has_left = old is None or (p.old.parent(b) == old and p.old.is_linked(b, old))
    return has_left and p.does("migrate", broker=b) and p.new.parent(b) == new


@rule("headline", "@ joins @, and two components merge")
def merges(p, b, to):
    return b not in p.old.paths_to(to) and p.new.is_linked(b, to)


@rule("headline", r"@ crashes \((durable|volatile)\)")
def crashes(p, b, memory):
    return p.does("crash", broker=b, state=memory) and [*p.new.paths_to(b)] == [b]


@rule("headline", "the link @–@ (goes down|comes up)")
def range_changes(p, u, v, verb):
    return p.old.is_in_range(u, v) != p.new.is_in_range(u, v) == (verb == "comes up")


@rule("headline change", "@ publishes @(?: at @)?")
def publishes(p, c, e, b):
    return p.new[c].published == (*p.old[c].published, e) and (not b or p.old.is_at(c, b))


@rule("headline", "@ (subscribes to|unsubscribes from) @(?: at @)?")
def subscribes(p, s, verb, f, b):
    is_there = p.old.is_at(s, b) if b else not p.old[s].attached
    return is_there and (f in p.old[s].wants) != (f in p.new[s].wants) == (verb == "subscribes to")


@rule("headline", "@ (attaches to|resumes at) @")
@rule("change clue", "@ (is attached to) @")
def attaches(p, c, verb, b):
    is_back = verb != "resumes at" or p.old[c].broker == b
    return is_back and not p.old.is_linked(c, b) and p.new.is_linked(c, b)


@rule("headline", "@ detaches from @")
@rule("change clue", "@ is detached from @")
def detaches(p, c, b):
    return p.old.is_at(c, b) and not p.new[c].attached


# ---- changes of nodes, which a clue may quote ----------------------------------------------------


@rule("clue", "(.+?); (\\w+(?:'s route| adds| removes| records| changes) .+)")
def both_changes(p, first, rest):
    return p.holds("clue", first) and (rest.endswith("…") or p.holds("clue", rest))


@rule("change clue", "@ (adds|removes) @ (?:to|from) its (\\w+|declined events)")
def membership(p, node, verb, member, noun):
    field = {"filters": "wants", "declined events": "unwanted"}.get(noun, noun)
    was, now = (member in getattr(state[node], field) for state in (p.old, p.new))
    return was != now == (verb == "adds")


@rule("change clue", "@ adds a route: @(?: of @)? via @")
def adds_route(p, b, f, s, z):
    return z in p.new.hops(b, s or "", f) - p.old.hops(b, s or "", f)


@rule("change clue", "@ removes the route for @(?: of @)?(?: via @)?")
def removes_route(p, b, f, s, z):
    gone = p.old.hops(b, s or "", f) - p.new.hops(b, s or "", f)
    return z in gone if z else gone and not p.new.hops(b, s, f)


@rule("change clue", "@'s route to @: @ → @")
def route_changes(p, b, s, old, new):
    if hasattr(p.old[b], "directions"):
        directions = [dict(state[b].directions).get(s, "none") for state in (p.old, p.new)]
        if directions == [old, new]:
            return old != new
    return p.old.hops(b, s) == {old} != {new} == p.new.hops(b, s)


@rule("change clue", "@'s route for @(?: of @)?: @ → @")
def filter_route_changes(p, b, f, s, old, new):
    was, now = (state.hops(b, s or "", f) for state in (p.old, p.new))
    return old in was - now and new in now - was


@rule("change clue", "@ records timestamp @ and hop count @ for @")
def records_stamp(p, b, t, h, s):
    return p.old.stamp(b, s) != p.new.stamp(b, s) == (t, h)


@rule("change clue", "@ changes the hop count of @ from @ to @")
def changes_hop_count(p, b, s, old, new):
    return p.old.stamp(b, s)[1] == old != new == p.new.stamp(b, s)[1]


@rule("change clue", r"@ changes its queue for @ from \[(.*)\] to \[(.*)\]")
def changes_queue(p, b, s, old, new):
    return p.old.queue(b, s) == names(old) != names(new) == p.new.queue(b, s)


@rule(
    "change clue",
    r"@ now queues @ events for @: the queue (?:loses \[%\])?(?: and )?(?:gains \[%\])?",
)
def changes_long_queue(p, b, count, s, lost, gained):
    was, now = p.old.queue(b, s), p.new.queue(b, s)
    return len(now) == int(count) and sorted(was + names(gained)) == sorted(now + names(lost))


@rule("change clue", r"@ records what it has sent to @: \[(.*)\], clock @(, awaits MIG)?")
def records_history(p, b, s, sent, clock, awaits):
    history = p.new[b].history(s)
    events = [f"{e} at {t}" for t, e in history.sent]
    return (events, history.clock, history.awaits_mig) == (names(sent), int(clock), bool(awaits))


@rule("change clue", "@ greets @, as its @")
def greets(p, b, z, role):
    return (z, role) in {*p.new[b].greeted} - {*p.old[b].greeted}


@rule("change clue", "@ advances its timestamp to @")
def advances(p, s, t):
    return p.old[s].sent < p.new[s].sent == int(t)


@rule("change clue", "@'s last timestamp @ → @")
def last_timestamp(p, s, old, new):
    return (p.old[s].last_timestamp, p.new[s].last_timestamp) == (int(old), int(new))


@rule("change clue", "@ (now|no longer) expects @")
def expects(p, s, when, e):
    return (e in p.old.expected(s)) != (e in p.new.expected(s)) == (when == "now")


@rule("change clue", "@ accepts @")
def accepts(p, s, e):
    return p.new[s].received.count(e) > p.old[s].received.count(e)


# ---- changes of links and channels ---------------------------------------------------------------


@rule("change", "link @–@ (goes down|comes up)", "@ and @ are (no longer )?neighbours")
def link_changes(p, u, v, verb):
    return p.old.is_linked(u, v) != p.new.is_linked(u, v) == (verb in (None, "comes up"))


@rule("change", "@ follows @")
def follows(p, b, parent):
    return p.old.parent(b) != p.new.parent(b) == (None if parent == "nobody" else parent)


@rule("change", "@ leads the disconnected subtree")
def leads(p, b):
    return p.new.parent(b) is None or not p.new.is_linked(b, p.new.parent(b))


@rule("change", "next hops still to reverse: %")
def still_to_reverse(p, paths):
    return [*map(names, paths.split("; "))] == [[*path[1:]] for path in p.new.overlay.turning]


@rule("change", r"free ([\w-]+) left: @")
def budget(p, kind, count):
    was, now = (dict(state["(environment)"].left).get(kind, 0) for state in (p.old, p.new))
    return was != now == int(count)


@rule("change", r"message: (\w+)\b(.*)")
def message_fields(p, kind, fields):
    shown = {*re.findall(r"\b[bsef]\d+\b", fields)}
    return p.step.head is not None and shown <= {*re.findall(r"\w+", repr(p.step.head))}


@rule("change", "@ sends % to @ without a link, so it is lost")
def sends_astray(p, u, text, v):
    is_kept = p.find(p.step.returned + p.new.in_flight + p.step.received, u, v, text)
    return not p.new.is_linked(u, v) and not is_kept


@rule("change", "@ sends % to @")
def sends(p, u, text, v):
    return p.find(p.step.sent, u, v, text)


@rule("change", "@→@: % goes back to its sender")
def goes_back(p, u, v, text):
    return u in p.new.brokers and p.find(p.step.returned, u, v, text)


@rule("change", r"@→@: % is dropped on its way back: \1 is reset")
def dropped_on_way_back(p, u, v, text):
    hops = p.old.returning - p.new.returning - p.step.got_back
    return p.does("crash", broker=u, state="volatile") and p.find(hops, u, v, text)


@rule("change", "@→@: % is dropped with the link")
def dropped_with_link(p, u, v, text):
    return p.find(p.step.dropped, u, v, text) and not p.old.is_linked(u, v) & p.new.is_linked(u, v)


@rule("change", "@→@: % is sent but (dropped|returned to its sender): the link is down")
def sent_without_link(p, u, v, text, fate):
    hops = p.step.dropped if fate == "dropped" else p.step.returned
    sent = p.find(hops & p.step.unsent, u, v, text)
    is_new = any(hop.message not in p.old.unacknowledged(u, v) for hop in sent)
    return is_new and not p.new.is_linked(u, v)


@rule("change", "from here on, the violation is unavoidable")
def unavoidable(p):
    """No execution ends without passing a state that violates the property."""
    prop = p.facts.trace.prop

    def is_final(state):
        return not any(state.successors())

    if p.new.violates(prop):
        return True
    return not is_final(p.new) and not p.new.can_reach(
        is_final, lambda _, state: not state.violates(prop)
    )


@rule("change", r"@→\{%\}: %")
def sent_to_several(p, u, receivers, text):
    return all(p.holds("change", f"{u}→{v}: {text}") for v in names(receivers))


# ---- clues ---------------------------------------------------------------------------------------


@rule(
    "clue",
    r"(from here on|at this point|until step \d+), @'s route to @ is wrong:"
    r" it leads (?:to %|nowhere), but %",
)
def wrong_route(p, span, b, s, hops, should):
    def is_so(state):
        right = state.right_hop(b, s)
        advice = f"{s} is at {b}" if right == s else f"it should lead to {right}"
        is_wrong = state.is_route_wrong(b, s) and state[s].wants
        return is_wrong and should == advice and state.route(b, s) == {*names(hops)}

    stop = None if span == "from here on" else p.k + 1
    if span.startswith("until"):
        stop = int(span.split()[-1])
        mended = p.facts.states[stop]
        if stop <= p.k or mended.route(b, s) != {mended.right_hop(b, s)}:
            return False
    return s == p.s and all(map(is_so, p.facts.states[p.k : stop]))


@rule("clue", "@ receives %, and records its timestamp, but keeps the wrong route")
def keeps_wrong_route(p, b, text):
    is_recorded = p.old.stamp(b, p.s)[0] != p.new.stamp(b, p.s)[0]
    is_kept = p.old.hops(b, p.s) == p.new.hops(b, p.s) and p.new.is_route_wrong(b, p.s)
    return p.find(p.step.received, None, b, text) and is_recorded and is_kept


@rule("clue", "@ erases filter @ of @, although \\3 still wants it")
def erases_filter(p, b, f, s):
    return f in p.old.filters(b, s) - p.new.filters(b, s) and f in p.new[s].wants


@rule("clue", "@ lacks filter @ of @, although the network was quiescent just before")
def lacks_filter(p, b, f, s):
    is_lacking = f in {*p.old[s].wants} - p.old.filters(b, s) - p.new.filters(b, s)
    return is_lacking and p.old.is_quiescent


@rule("clue", "@ still passes @ on for @, which no longer wants it")
def passes_unwanted(p, b, e, s):
    return p.step.receivers(b, e) and not p.facts.matching(e) & {*p.old[s].wants}


@rule("clue", "@ unsubscribes from @, which @ matches")
def drops_matching_filter(p, s, f, e):
    return f in {*p.old[s].wants} - {*p.new[s].wants} and f in p.facts.matching(e)


@rule("clue", "@ receives %(?: from @)?, (?:and its state stays the same|without effect)")
def ignores(p, v, text, u):
    is_silent = not any(hop.sender == v for hop in p.step.sent)
    return p.find(p.step.received, u, v, text) and p.old[v] == p.new[v] and is_silent


def gets_event(p, b, how):
    if how == " back":
        return p.find(p.step.got_back, b, None, "the event")
    return p.find(p.step.received, how and how.removeprefix(" from "), b, "the event")


GETS = r"@ gets the event( back| from \w+)?"


@rule("clue", GETS + ", and neither queues it nor sends it on")
def goes_nowhere(p, b, how):
    def copies(state):
        return sum(queue.count(p.e) for _, queue in state[b].queues)

    is_kept = copies(p.new) > copies(p.old)
    return gets_event(p, b, how) and not is_kept and not p.step.receivers(b, p.e)


@rule("clue", GETS + ", and sends it only to %")
def sends_only_to(p, b, how, receivers):
    return gets_event(p, b, how) and p.step.receivers(b, p.e) == {*names(receivers)}


@rule("clue", GETS + ", and stores it only under the name of %")
def stores_for_others(p, b, how, others):
    owners = {s for s in p.new.slots if p.new.stores(b, s, p.e)}
    return gets_event(p, b, how) and owners == {*names(others)} and p.s not in owners


@rule("clue", GETS + ", but does not deliver it")
def refuses(p, s, how):
    return gets_event(p, s, how) and p.e not in p.new[s].received


@rule(
    "clue", "@ gets the event back, and drops it for @, whose route has changed(?:\\. That is .*)?"
)
def drops_returned(p, b, s):
    back = {hop.receiver for hop in gets_event(p, b, " back")}
    is_resent = p.step.receivers(b, p.e) & p.new.route(b, s)
    has_changed = any(state.route(b, s) & back for state in p.facts.states[: p.k])
    has_changed &= p.new.route(b, s) != back or p.old.route(b, s) != back
    return back and has_changed and not is_resent and not p.new.stores(b, s, p.e)


@rule("clue", "@ puts the event in `@`, where it still is at the end")
def stays_stored(p, b, field):
    held = [f"'{p.e}'" in repr(getattr(state[b], field)) for state in p.facts.states]
    if field == "queues":
        held = [p.e in state.queue(b, p.s) for state in p.facts.states]
    return all(held[p.k :]) and not held[p.k - 1]


def has_fewer_copies(p, b, field):
    was, now = (repr(getattr(state[b], field)).count(f"'{p.e}'") for state in (p.old, p.new))
    return now < was


@rule("clue", "@ drops the event from `@`(, without sending it)?")
def evicts(p, b, field, is_unsent):
    # An event that comes back in the step of its send has never left.
    was_sent = any(p.find(s.sent - s.got_back, b, None, "the event") for s in p.facts.steps(1, p.k))
    is_crash = p.does("crash", broker=b)
    return has_fewer_copies(p, b, field) and not is_crash and not (is_unsent and was_sent)


@rule("clue", "@ crashes, and forgets the event in `@`")
def forgets_in_crash(p, b, field):
    return p.does("crash", broker=b) and has_fewer_copies(p, b, field)


@rule("clue", "@ sends % to @, but that link is down, so it is lost")
def lost_for_want_of_link(p, u, text, v):
    hops = p.find(p.step.dropped & p.step.unsent, u, v, text)
    is_kept = text == "the event" and u in p.new.brokers and p.new.stores(u, p.s, p.e)
    return hops and not is_kept and not p.new.is_linked(u, v)


@rule("clue", "% from @ to @(?:, sent in step @,)? is (lost|dropped with the link)")
def lost_in_flight(p, text, u, v, sent, fate):
    was_sent = sent is None or p.find(p.at(sent).step.sent, u, v, text)
    is_radio = p.does("lose", "miss")
    return was_sent and p.find(p.step.dropped, u, v, text) and is_radio == (fate == "lost")


@rule("clue", "the radio loses % from @ to @, and it goes back")
def lost_and_returned(p, text, u, v):
    return p.does("lose", to=v) and p.find(p.step.returned, u, v, text)


@rule("clue", "@ sends % to @(?:, which gets it in step @)?")
def sends_and_arrives(p, u, text, v, k):
    arrives = k is None or (int(k) >= p.k and p.find(p.at(k).step.received, u, v, text))
    return p.find(p.step.sent, u, v, text) and arrives


# ---- the story of a long trace -------------------------------------------------------------------


@rule(
    "story",
    r"\w+ @ (?:moves from @ to|leaves (?=(\w+) and returns))\s?@(?: and returns)? \(steps @–@\)\.",
)
def client_moves(p, c, old, same, new, first, last):
    return detaches(p.at(first), c, old or same) and attaches(p.at(last), c, "attaches to", new)


@rule("story", r"First come @ moves, publications or faults\.")
def earlier_moves(p, count):
    return sum(step.action in (*MOVES, *FAULTS) for step in p.facts.steps()) > int(count)


@rule("story", r"Then come @ more like it \(steps @–@\)\.")
def similar_moves(p, count, first, last):
    actions = [step.action for step in p.facts.steps(int(first), int(last))]
    return actions.count(actions[0]) == int(count)


@rule("story", r"(?:Subscriber |Publisher |Broker )?% \(step @\)\.")
def retold_step(p, headline, k):
    return p.at(k).holds("headline", re.sub("^The ", "the ", headline))


# ---- the explanation, and the cause in the closing block -----------------------------------------


@rule("ending", r"In step @, %\.")
def quoted_clue(p, k, clue):
    return p.at(k).holds("clue", clue)


@rule("ending", r"Event @ has not reached subscriber @\.")
def has_not_reached(p, e, s):
    return e in p.end.expected(s) and e not in p.end[s].received


@rule("ending", r"Event @ never reaches subscriber @\.")
def never_reaches(p, e, s):
    return has_not_reached(p, e, s) and not p.end.can_reach(lambda state: e in state[s].received)


@rule("ending", r"Subscriber @ receives event @ twice\.")
def twice(p, s, e):
    return p.end[s].received.count(e) == 2


@rule("ending", r"(Both|They) were sent by %\.")
def duplicate_senders(p, word, senders):
    sends = [(b, p.at(k).step.sent) for b, k in re.findall(r"(\w+) in step (\d+)", senders)]
    counts = [sum(sent[hop] for hop in p.find(sent, b, p.s, "the event")) for b, sent in sends]
    return all(counts) and sum(counts) >= 2


@rule("ending", r"Event @ reaches subscriber @, which had missed it and did not want it\.")
def unwanted_replay(p, e, s):
    return e in p.end[s].received and e in p.end[s].unwanted


@rule("ending", r"@ reconnected without requesting a replay\.")
def declined_replay(p, s):
    hops = (hop for step in p.facts.steps() for hop in step.sent if hop.sender == s)
    return any(getattr(content(hop.message), "anew", False) for hop in hops)


@rule("ending", r"Subscriber @ receives the unexpected event @\.")
def unexpected(p, s, e):
    return e in p.end[s].received and e not in p.end.expected(s)


@rule("ending", r"It matches none of the filters of @: %\.")
def matches_no_filter(p, s, filters):
    ever = {f for state in p.facts.states for f in state[s].wants}
    return ever <= {*names(filters)} and not p.facts.matching(p.e) & {*names(filters)}


@rule("ending", r"It matches only filters that @ had dropped\.")
def matches_dropped_filters(p, s):
    return not p.facts.matching(p.e) & {*p.end[s].wants}


@rule("ending", r"The network was connected and quiescent between that and the publication\.")
def rested_before_publication(p):
    return any(
        state.is_quiescent
        and len(state.paths_to(p.s)) > len(state.brokers)
        and not p.facts.matching(p.e) & {*state[p.s].wants}
        and not any(p.e in getattr(node, "published", ()) for node in state.slots.values())
        for state in p.facts.states
    )


@rule("ending", r"Subscriber @ receives %; @ published %\.")
def reordered(p, s, received, publisher, published):
    own = [*p.end[publisher].published]
    got = [e for e in p.end[s].received if e in own]
    return names(published) == own and names(received) in (got, [*p.end[s].received])


@rule("ending", r"The events of one publisher arrive out of order\.")
def out_of_order(p):
    own = p.end[p.facts.values["publisher"]].published
    order = [own.index(e) for e in p.end[p.s].received if e in own]
    return order != sorted(order)


@rule("ending", r"@ treats @ as local, but \2 is at @\.")
def treats_as_local(p, b, s, home):
    return s in p.end.hops(b, s) and p.end.is_linked(s, home) and home != b


@rule("ending", r"@ has no route to subscriber @(?:, who is at @|(, though there is one))?\.")
def has_no_route(p, b, s, home, is_connected):
    is_there = home is None or p.end.is_linked(s, home)
    return not p.end.route(b, s) and is_there and (not is_connected or p.end.right_hop(b, s))


def follows_routes(p, s, path):
    return all(z in p.end.hops(b, s) for b, z in pairwise(path))


@rule("ending", r"A route to @ goes % and ends there\.")
def travels(p, s, path):
    path = path.split(" → ")
    return follows_routes(p, s, path) and not p.end.route(path[-1], s)


@rule("ending", r"The route to subscriber @ has a loop\.")
def has_loop(p, s):
    left = {*p.end.brokers}
    for _ in p.end.brokers:  # remove the brokers whose routes end
        left = {b for b in left if any(p.end.is_linked(b, z) for z in p.end.hops(b, s) & left)}
    return left


@rule("ending", r"It goes %; @ is at @\.")
def loop_path(p, path, s, home):
    path = path.split(" → ")
    return follows_routes(p, s, path) and path[-1] in path[:-1] and p.end.is_linked(s, home)


@rule("ending", r"The route to subscriber @ breaks off at @\.")
def breaks_off(p, s, b):
    onward = {z for z in (s, *p.end.brokers) if p.end.is_linked(b, z)}
    return p.end.hops(b, s) - onward


@rule("ending", r"Its next hop is @, which is not a neighbouring broker; @ is at @\.")
def dead_next_hop(p, z, s, home):
    b = p.facts.values["path"].split(" → ")[-2]
    is_neighbour = z in p.end.brokers and p.end.is_linked(b, z)
    return z in p.end.hops(b, s) and not is_neighbour and p.end.is_linked(s, home)


@rule("ending", r"This is a dead end, which the property forbids too\.")
def dead_end(p):
    ends = (b for b in p.end.paths_to(p.s) if b != p.s)
    return any(breaks_off(p, p.s, b) or not p.end.route(b, p.s) for b in ends)


@rule("ending", r"@ forwards events for @ to %; (?:the next hop should be @|\2 is at \1 itself)\.")
def forwards_wrongly(p, b, s, z, right):
    is_right = p.end.right_hop(b, s) == (right or s)
    return is_right and {*names(z)} == p.end.hops(b, s) != {right or s}


@rule("ending", r"@ forwards events for @ to (\S+ and to .+)\.")
def forwards_to_several(p, b, s, hops):
    return p.end.hops(b, s) >= {*names(hops)}


@rule("ending", r"All filters of a subscriber should have the same next hop\.")
def one_next_hop(p):
    return p.facts.trace.property == "one-next-hop"


@rule("ending", r"The next hop should be @\.")
def next_hop_should_be(p, z):
    return p.end.right_hop(p.facts.values["broker"], p.s) == z


@rule("ending", r"@ should have (?:no filters|the filters %)(?: of @)?, but has %\.")
def wrong_filters(p, b, wanted, s, has):
    if s is not None:
        return {*p.end[s].wants} == {*names(wanted)} != {*names(has)} == p.end.filters(b, s)
    clients = (c for c in p.end.slots.values() if hasattr(c, "wants") and c.attached)
    needed = {f for c in clients if p.end.right_hop(b, c.me) for f in c.wants}
    return needed == {*names(wanted)} != {*names(has)} == p.end.filters(b, "")


@rule("ending", r"@ still queues % for @\.")
def still_queues(p, b, events, s):
    return names(events) and all(p.end.stores(b, s, e) for e in names(events))


@rule("ending", r"@ has the hop count @ for @; the correct count is @\.")
def wrong_hop_count(p, b, h, s, right):
    return p.end.stamp(b, s)[1] == h != right == str(len(p.end.paths_to(s)[b]) - 1)


@rule("ending", r"The two ends of a link do not agree on where a subscriber is\.")
def ends_disagree(p):
    """Both ends point over the link or neither does, or else a message will bring that about."""
    u, v = p.facts.values["link"].split("–")
    pointers = [dict(p.end[b].directions).get(p.s) == z for b, z in ((u, v), (v, u))]
    return sum(pointers) != 1 or any({*hop[:2]} == {u, v} for hop in p.end.in_flight)


@rule("ending", r"A table or a message is not well formed\.")
def ill_formed(p):
    return p.facts.trace.property == "well-formed" and p.end.violates(p.facts.trace.prop)


@rule("ending", r"For event @ the first broker addresses %; @ would match %\.")
def matches_differently(p, e, named, b, matching):
    copies = [content(hop.message) for hop in p.end.in_flight if hop.receiver == b]
    lists = [{*m.matched} for m in copies if event_in(m) == e and hasattr(m, "matched")]
    own = {entry.subscriber for entry in p.end[b].routing if entry.filter in p.facts.matching(e)}
    is_named = any({*names(named)} <= each for each in lists)
    return is_named and {*names(named)} != {*names(matching)} <= own


@rule("ending", r"@ has a timestamp that @ never sent\.")
def invented_timestamp(p, b, s):
    return int(p.end.stamp(b, s)[0]) > p.end[s].sent


@rule("ending", r"@ stores a hop count below 1 for @\.")
def hop_count_below_one(p, b, s):
    return dict(p.end[b].timestamps)[s].h < 1


@rule(
    "ending",
    r"The network is quiescent( until the next period)?, and no message is in flight"
    r" to (?:correct this|release the queue)\.",
)
def is_quiescent(p, until):
    steps = {step.action for step, _ in p.end.successors()}
    return not p.end.in_flight and steps <= {*MOVES, *(["period"] if until else [])}


@rule(
    "ending", r"---- cycle: steps? @(?:–@)? repeats? forever ----", r"Steps @–@ form a fair cycle\."
)
def cycle(p, first, last):
    start = p.facts.states[int(first) - 1]
    return int(last or first) == p.facts.length and start.vector == p.end.vector


def cycling_hops(p):
    return [hop for step in p.facts.steps(p.facts.trace.loop_start + 1) for hop in step.received]


@rule("ending", r"Event @ circulates between % forever\.")
def circulates(p, e, nodes):
    hops = [hop for hop in cycling_hops(p) if event_in(hop.message) == e]
    return {node for hop in hops for node in hop[:2]} == {*names(nodes)}


@rule("ending", r"Messages such as (\w+).* pass between % forever\.")
def messages_circulate(p, kind, nodes):
    return {node for hop in cycling_hops(p) for node in hop[:2]} == {*names(nodes)}


@rule("ending", r"The next hops form a cycle\.")
def hop_cycle(p):
    left = {*p.end.brokers}
    for _ in p.end.brokers:
        left = {b for b in left if p.end.parent(b) in left}
    return left


@rule("ending", r"%: this path never reaches a leader\.")
def hop_cycle_path(p, path):
    path = path.split(" → ")
    return path[-1] in path[:-1] and all(p.end.parent(b) == z for b, z in pairwise(path))


@rule("ending", r"The tree never stabilizes, even when no broker moves\.")
@rule("values", "and the state before the last step can recur forever as periods pass")
def never_stabilizes(p):
    def is_before_last_step(state):
        return state.overlay.parents == p.old.overlay.parents != p.end.overlay.parents

    return p.end.can_reach(is_before_last_step, lambda step, _: step.action not in MOVES)


@rule("ending", r"@ switches from @ to @, and can later follow \2 again\.")
def switches(p, b, old, new):
    is_switch = (p.old.parent(b), p.end.parent(b)) == (old, new)
    return is_switch and p.end.can_reach(lambda state: state.parent(b) == old)


def leader_of(state, b):
    return next(member.leader for member in state.overlay.members if member.me == b)


@rule("ending", r"@ follows @, but can reach @\.")
def wrong_leader(p, b, leader, better):
    return leader_of(p.end, b) == leader != better and b in p.end.paths_to(
        better, p.end.is_in_range
    )


@rule("ending", r"The next hops of @ do not lead to its leader, @\.")
def misses_leader(p, b, leader):
    path = [b]
    while (z := p.end.parent(path[-1])) and z not in path and p.end.is_in_range(path[-1], z):
        path.append(z)
    return leader_of(p.end, b) == leader and leader not in path


@rule("ending", r"They go %\.")
def path_of_next_hops(p, path):
    return all(p.end.parent(b) == z for b, z in pairwise(re.findall(r"b\d+", path)))


@rule("ending", r"This can recur forever\.")
@rule("values", "and this state can recur forever as periods pass")
def recurs(p):
    return p.end.can_reach(lambda state: state.vector == p.end.vector)


# ---- what the closing block assumes of the radio -------------------------------------------------


@rule("radio", r"the radio loses at most @ messages?(?: \(.+\))?, %")
def radio_assumption(p, count, awareness):
    losses = [step for step in p.facts.steps() if step.action == "lose"]

    def is_brokers_event(step):
        return step.arguments["from"] in p.end.brokers and event_in(step.head) is not None

    def comes_back(step):
        # Not `step.returned`, which is empty if events on a failed link are lost.
        return bool(step.will_return) or any(name == "returned" for _, name, _ in step.calls)

    if awareness == "and only a broker's lost event comes back":
        events = [step for step in losses if is_brokers_event(step)]
        others = [step for step in losses if not is_brokers_event(step)]
        is_so = all(map(comes_back, events)) and not any(step.returned for step in others)
    else:
        is_silent = awareness in ("silently", "and no lost message comes back")
        is_so = is_silent and not any(map(comes_back, losses))
    return is_so and len(losses) <= int(count)


# ---- the violation's own text and values, which the property has made and `-v` prints ------------


@rule("values", "%")
@rule("ending", r"Expected: %\.")
def quotes_violation(p, text):
    violation = display_violation(p.facts.trace.violation)
    quoted = [violation.conjunct, *(f"{name} = {value}" for name, value in violation.values)]
    return text.removeprefix("expected: ") in (*quoted, "; ".join(quoted))
