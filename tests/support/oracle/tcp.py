"""TCP connections in the oracle. Unlike roamcheck, it gives each connection an identity.

    ("live", a, b)           the identities of the live connections
    ("channel", a, b, id)    the messages on one of them
    ("ended", a, b)          (identity, input) for each connection whose end b has not noticed
    ("numbers", a, b)        (identity, a's number) for each connection that a knows
    ("linked", a, b)         those that no reconnect has superseded, newest last
    ("untold", a, b)         an `Item` for each connection of which a has yet to learn

An identity is (dialler, serial number), and INITIAL for an initial link.
"""

from dataclasses import dataclass
from itertools import count

from roamcheck import Close, Open
from support.oracle.world import Item, World, require

INITIAL = ("", 0)
AWAITED = -1  # as the number in a `Close`: the connection of the preceding dial


@dataclass(frozen=True)
class Firm:
    """An `Open` that dials even if the node has learned of a connection since."""

    other: str


class TcpWorld(World):
    def link_initially(self, a, b):
        self["live", a, b] = self["linked", a, b] = (INITIAL,)
        self["numbers", a, b] = ((INITIAL, 0),)

    def number(self, name, peer, identity):
        return dict(self["numbers", name, peer]).get(identity)

    def identity(self, name, peer, number):
        """Return the connection that a send or a close names, or None."""
        if number is None:
            return (None, *self["linked", name, peer])[-1]
        return {n: identity for identity, n in self["numbers", name, peer]}.get(number)

    def transmit(self, sender, to, item, connection):
        if (identity := self.identity(sender, to, connection)) in self["live", sender, to]:
            self["channel", sender, to, identity] += (item,)

    # ---- requests --------------------------------------------------------------------------------

    def request(self, name, request):
        request = [*request]
        for index, part in enumerate(request):
            known = self["linked", name, part.other]
            if part == Close(part.other) and Open(part.other) not in request[:index] and known[1:]:
                request[index] = Close(part.other, self.number(name, part.other, known[-1]))
        is_plain = self.network.connections == 1 and not any(map(is_numbered, request))
        is_split = len(request) == 2 and isinstance(request[0], Open) and not is_plain
        if is_split and request[1] == Close(request[0].other):
            request[1] = Close(request[0].other, AWAITED)
        elif is_split and isinstance(request[1], Close) and request[1].other != request[0].other:
            is_split = False
            request.reverse()
        for each in [(part,) for part in request] if is_split else [tuple(request)]:
            is_repeated = each in (item.value for item in self["requests", name])
            if not (is_repeated and all(is_numbered(p) and p.connection >= 0 for p in each)):
                has_dial = any(isinstance(part, Open) for part in each)
                super().request(name, each, self.network.connections if has_dial else 1)

    def pending(self, name, peer):
        return [p for item in self["requests", name] for p in item.value if p.other == peer]

    def replace_pending(self, name, peer, parts):
        """Replace the parts that `pending` lists. None cancels one."""
        parts = iter(parts)
        items = []
        for item in self["requests", name]:
            value = [next(parts) if part.other == peer else part for part in item.value]
            items.append(item._replace(value=tuple(filter(None, value))))
        self["requests", name] = tuple(item for item in items if item.value)

    def substitute(self, name, peer, old, new):
        parts = self.pending(name, peer)
        self.replace_pending(name, peer, [new if part == old else part for part in parts])

    def firmed(self, name, peer, is_linked):
        """Return the pending parts, with the dials that would now connect made `Firm`."""
        parts = []
        for part in self.pending(name, peer):
            if part == Close(peer) and Firm(peer) in parts:
                part = Close(peer, AWAITED)
            is_after_close = any(isinstance(earlier, Close) for earlier in parts)
            parts.append(
                Firm(peer) if part == Open(peer) and (is_after_close or not is_linked) else part
            )
        return parts

    def is_waiting(self, name):
        untold = (item for peer in self.network.nodes for item in self["untold", name, peer])
        return any(item.value[0][0] == name for item in untold)

    def is_dropped(self, name, dial):
        limit = self.network.connections
        if limit == 1 and isinstance(dial, Open) and self["linked", name, dial.other]:
            return True
        diallers = [name, ""] if limit > 1 else [name]
        return sum(each[0] in diallers for each in self["live", name, dial.other]) >= limit

    def serve(self, name):
        require(not self.is_waiting(name))
        item = self["requests", name][0]
        left = None
        for index, part in enumerate(item.value):
            peer = part.other
            is_dial = not isinstance(part, Close)
            if is_dial and left == peer:  # a redial takes another step
                return
            connects = is_dial and not self.is_dropped(name, part)
            is_racing = connects and self.races(name, peer)
            if is_racing:
                self.replace_pending(name, peer, self.firmed(name, peer, is_linked=False))
            head, *others = self["requests", name]
            rest = [head._replace(value=head.value[1:])] if index + 1 < len(item.value) else []
            self["requests", name] = (*rest, *others)
            if not is_dial:
                if identity := self.identity(name, peer, part.connection):
                    self.close(name, peer, [identity], is_graceful=True)
                    left = peer
            elif connects and (self["down", peer] or self.is_cut(name, peer)):
                self.call(name, "open_failed", peer)
                if is_racing or isinstance(part, Firm):
                    return
            elif connects:
                self.establish(name, peer, left, is_racing or isinstance(part, Firm), item.latest)
                return
            elif (
                isinstance(part, Firm)
                or self.network.connections > 1
                or is_numbered(item.value[-1])
            ):
                return

    # ---- opening ---------------------------------------------------------------------------------

    def races(self, who, other):
        is_single = self.network.connections == 1
        own = [part for part in self.pending(who, other) if not isinstance(part, Close)]
        return bool(
            self.network.late_accepts
            or self["live", who, other]
            or self["untold", who, other]
            or self["untold", other, who]
            or Firm(who) in self.firmed(other, who, is_single and self["linked", other, who])
            or (not is_single and (own[1:] or self["linked", who, other]))
        )

    def connect(self, who, other, instead_of):
        require(not (self["linked", who, other] or self["down", other] or self.is_cut(who, other)))
        require(not self.is_waiting(who))
        self.establish(who, other, instead_of, self.races(who, other), self.latency()[1])

    def establish(self, who, other, instead_of, is_racing, deadline):
        ended = (*self["ended", who, other], *self["ended", other, who])
        used = {*self["live", who, other], *dict(ended)}
        identity = next((who, n) for n in count() if (who, n) not in used)
        self["live", who, other] = self["live", other, who] = tuple(
            sorted((*self["live", who, other], identity))
        )
        ends = [(other, who), (who, other)]
        told = self.choose([ends, ends[:1], ends[1:]]) if is_racing else ends
        for end in ends:
            if end in told:
                self.add(*end, identity, is_racing)
            else:
                self["untold", *end] += (Item((identity, instead_of), 0, deadline),)
        for end in told:
            self.tell(*end, identity, instead_of)

    def learn(self, name, peer, index):
        untold = self["untold", name, peer]
        self["untold", name, peer] = untold[:index] + untold[index + 1 :]
        identity, instead_of = untold[index].value
        self.add(name, peer, identity, is_racing=True)
        self.tell(name, peer, identity, instead_of)

    def add(self, name, peer, identity, is_racing):
        numbers = dict(self["numbers", name, peer])
        number = next(n for n in count() if n not in numbers.values())
        known = self["linked", name, peer]
        if is_racing:
            self.replace_pending(name, peer, self.firmed(name, peer, known))
        if identity[0] == name:
            parts = self.pending(name, peer)
            for index, part in enumerate(parts):
                if not isinstance(part, Close):
                    break
                if part.connection == AWAITED:
                    parts[index] = Close(peer, number)
            self.replace_pending(name, peer, parts)
        if known and known[-1] in self["live", name, peer]:
            self.substitute(name, peer, Close(peer), Close(peer, numbers[known[-1]]))
        elif known or identity[0] != name:
            self.substitute(name, peer, Close(peer), None)
        self["numbers", name, peer] = tuple(sorted({**numbers, identity: number}.items()))
        self["linked", name, peer] = (*known, identity) if is_racing else (identity,)

    def tell(self, name, peer, identity, instead_of):
        number = self.number(name, peer, identity)
        if identity[0] == name:
            self.call(name, "opened", peer, instead_of, connection=number)
        else:
            self.call(name, "link_up", peer, connection=number)

    # ---- ending ----------------------------------------------------------------------------------

    def disconnect(self, a, b, identities=None, is_graceful=False):
        for identity in self["live", a, b]:
            if identities is not None and identity not in identities:
                continue
            for sender, to in ((a, b), (b, a)):
                self["live", sender, to] = tuple(
                    each for each in self["live", sender, to] if each != identity
                )
                items = self.pop(("channel", sender, to, identity), ())
                length = len(items) if is_graceful else self.choose(range(len(items) + 1))
                ended = (*self["ended", sender, to], (identity, items[:length]))
                self["ended", sender, to] = tuple(sorted(ended))

    def leave(self, who, other, is_graceful):
        self.close(who, other, self["linked", who, other], is_graceful)

    def close(self, who, other, identities, is_graceful):
        self.disconnect(who, other, identities, is_graceful)
        self.notice(who, other, *identities)

    def notice(self, name, peer, *identities):
        numbers = [self.number(name, peer, identity) for identity in identities]
        for key in ("ended", peer, name), ("numbers", name, peer):
            self[key] = tuple(entry for entry in self[key] if entry[0] not in identities)
        linked = self["linked", name, peer]
        self["linked", name, peer] = tuple(each for each in linked if each not in identities)
        for number in numbers:
            self.substitute(name, peer, Close(peer, number), None)
        for number in numbers:
            self.call(name, "link_down", peer, connection=number)

    def crash(self, name):
        super().crash(name)
        for peer in self.network.nodes:
            self.disconnect(name, peer)
            self["ended", peer, name] = ()
            for fact in "linked", "numbers", "untold":
                self[fact, name, peer] = ()


def is_numbered(part):
    return isinstance(part, Close) and part.connection is not None
