"""Small protocols of different designs, right and wrong."""

from roamcheck import pubsub


class Archive(pubsub.Broker):
    """Keeps every event, and repeats them all on each new link."""

    def start(self):
        self.log = []

    def on_publish(self, event):
        self.on_message(None, event)

    def on_message(self, sender, event):
        if event not in self.log:
            self.log.append(event)
            self.broadcast([n for n in self.neighbours + self.clients if n != sender], event)

    def on_link_up(self, other):
        for event in self.log:
            self.send(other, event)

    def on_migrate(self, old, new):
        self.on_link_up(new)


class OnDisk(Archive):
    durable = ("log",)

    def __init__(self, *args):
        super().__init__(*args)
        self.log = []

    def start(self):
        pass


class Reader(pubsub.Subscriber):
    def start(self):
        self.seen = []

    def on_message(self, event):
        if pubsub.matches(event, self.filters) and event not in self.seen:
            self.seen.append(event)
            self.deliver(event)


class OncePerFilter(pubsub.Subscriber):
    def on_message(self, event):
        for name in self.filters:
            if pubsub.matches(event, [name]):
                self.deliver(event)


class Unfiltered(pubsub.Subscriber):
    def on_message(self, event):
        self.deliver(event)


class HomeAgent(pubsub.Broker):
    """A subscriber's first broker logs its events, and tunnels them to its current one."""

    def start(self):
        self.log, self.care_of = [], {}

    def on_publish(self, event):
        self.on_message(None, ("event", event))

    def on_message(self, sender, message):
        match message:
            case "event", event:
                self.broadcast([n for n in self.neighbours if n != sender], message)
                self.log.append(event)
                for s, broker in sorted(self.care_of.items()):
                    self.direct(broker, ("tunnel", s, self.log))
            case "hello", home:
                self.direct(home, ("register", sender))
            case "register", s:
                self.care_of[s] = sender
                self.direct(sender, ("tunnel", s, self.log))
            case "tunnel", s, events:
                for event in events:
                    self.send(s, event)


class Traveller(Reader):
    home = None

    def on_attach(self):
        self.home = self.home or self.broker
        self.send(self.broker, ("hello", self.home))


class Proactive(Archive):
    """Keeps events only near a subscriber, which therefore must not move two hops."""

    is_near = False

    def on_link_up(self, other):
        super().on_link_up(other)
        self.is_near = True
        self.broadcast(self.neighbours, "near")

    def on_message(self, sender, message):
        if message == "near":
            self.is_near = True
        elif self.is_near:
            super().on_message(sender, message)
        else:
            self.broadcast([n for n in self.neighbours if n != sender], message)


class Leasing(pubsub.Broker):
    lease = 5

    def start(self):
        self.leased = False

    def on_publish(self, event):
        self.on_message(None, event)

    def on_message(self, sender, message):
        if message == "refresh":
            self.leased = True
            self.set_timer(f"expire {sender}", self.lease)
        else:
            near = self.neighbours + (self.clients if self.leased else [])
            self.broadcast([n for n in near if n != sender], message)

    def timeout(self, name):
        self.leased = False


class ShortLease(Leasing):
    lease = 1


class Refreshing(Reader):
    def on_attach(self):
        self.timeout("refresh")

    def timeout(self, name):
        if self.broker:
            self.send(self.broker, "refresh")
            self.set_timer("refresh", 3)


class Ticking(Reader):
    def on_attach(self):
        self.set_timer("tick")

    def timeout(self, name):
        self.set_timer("tick")


class Counting(Ticking):
    ticks = 0

    def timeout(self, name):
        self.ticks += 1
        self.set_timer("tick")


class Echoing(Archive):
    """Delivers everything, but never rests once a subscriber has left."""

    increment = 0

    def on_link_down(self, other):
        self.send(self.neighbours[0], 0)

    def on_message(self, sender, message):
        if isinstance(message, int):
            self.send(sender, message + self.increment)
        else:
            super().on_message(sender, message)


class Escalating(Echoing):
    increment = 1


SOFT = {"periodic": ["refresh", "expire *"], "latency": 1, "kinds": "subscribe"}

archive = pubsub.model(Archive, Reader)
on_disk = pubsub.model(OnDisk, Reader)
per_filter = pubsub.model(Archive, OncePerFilter, kinds="subscribe")
unfiltered = pubsub.model(Archive, Unfiltered)
home_agent = pubsub.model(HomeAgent, Traveller, direct=True)
proactive = pubsub.model(Proactive, Reader)
soft_state = pubsub.model(Leasing, Refreshing, **SOFT)
short_lease = pubsub.model(ShortLease, Refreshing, **SOFT)
mute = pubsub.model(Archive, pubsub.Subscriber)
ticking = pubsub.model(Archive, Ticking)
counting = pubsub.model(Archive, Counting)
escalating = pubsub.model(Escalating, Reader)
periodic_echoing = pubsub.model(Echoing, Ticking, periodic=["tick"])
