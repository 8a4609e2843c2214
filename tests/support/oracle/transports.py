"""How links open and end in the oracle, on the default transport.

`("linked", a, b)` means that a believes in its link to b; `("live", a, b)` holds a's number for
the connection, in a tuple, while it really exists.
"""

from support.oracle.world import World, require


class LinkWorld(World):
    """The default transport: one connection per pair, which survives crashes and partitions."""

    def __init__(self, *args):
        super().__init__(*args)
        self.synchronous = []

    def link_initially(self, a, b):
        self["linked", a, b], self["live", a, b] = True, (0,)

    def transmit(self, sender, to, item, connection):
        is_live = self["live", sender, to]
        if is_live and {sender, to} in map(set, self.network.synchronous):
            self.synchronous.append((to, "receive", sender, item.value))
        elif is_live or self.has_handler(sender, "returned") or not self.is_timed:
            self["channel", sender, to] += (item,)

    def finish(self):
        while self.synchronous:
            to, handler, sender, message = self.synchronous.pop(0)
            if self["down", to]:
                self.drop(sender, to, message)
            else:
                self.call(to, handler, sender, message)
        return super().finish()

    def is_half_open(self, a, b):
        return not self["live", a, b] and (self["linked", a, b] or self["linked", b, a])

    def connect(self, who, other, instead_of):
        require(not self["linked", who, other] and not self["linked", other, who])
        for pair in ((who, other), (other, who)):
            self["linked", *pair], self["live", *pair] = True, (0,)
        self.call(other, "link_up", who)
        self.call(who, "opened", other, instead_of)

    def end(self, a, b):
        for sender, to in ((a, b), (b, a)):
            self["live", sender, to] = ()
            if self.is_timed and not self.has_handler(sender, "returned"):
                self["channel", sender, to] = ()

    def disconnect(self, a, b):
        self.end(a, b)
        if self.network.world == "ideal":
            first, second = self.choose([(a, b), (b, a)]) if self.network.synchronous else (a, b)
            self.notice(first, second)
            self.notice(second, first)

    def leave(self, who, other, is_graceful):
        require(self["live", who, other])
        self.end(who, other)
        self.notice(who, other)
        if self.network.world == "ideal":
            self.notice(other, who)

    def notice(self, name, peer):
        self["linked", name, peer] = False
        self.call(name, "link_down", peer)
        for item in self.pop(("channel", name, peer), ()):
            if self.network.world == "ideal":
                self.call(name, "returned", peer, item.value)
            elif self.has_handler(name, "returned"):
                self["returns", name, peer] += (item.value,)
