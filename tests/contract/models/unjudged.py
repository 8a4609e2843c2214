"""Models that can pass without a judgement. With `judged=True`, each one is judged and passes."""

from roamcheck import LATER, Network, Node, acyclic, pubsub, variant
from roamcheck.spec.repaired import mftr_alg4_links as links

LINE = {"a": ["b"], "b": ["a"]}


class Relay(Node):
    def __init__(self, near, echoes):
        self.near = sorted(near)
        self.echoes = echoes
        self.has_heard = False

    def start(self):
        self.broadcast(self.near, "news")

    def receive(self, sender, message):
        self.has_heard = True
        if self.echoes:
            self.send(sender, message)


def informed(relay: Relay):
    return relay.has_heard


def silent(relay: Relay):
    return not relay.has_heard


def crowded(relay: Relay):
    return len(relay.near) > 5


def flood(graph, echoes=False, **settings):
    return Network({name: Relay(graph[name], echoes) for name in graph}, graph, **settings)


def restless(graph=LINE, judged=False):
    return flood(graph, echoes=not judged, when_quiescent=[informed])


def untriggered(graph=LINE, judged=False):
    return flood(graph, leads_to=[(informed if judged else crowded, informed)])


def out_of_bounds(graph=LINE, judged=False):
    return flood(graph, eventually_always=[informed], constraint=None if judged else silent)


class Router(Node):
    def __init__(self, near, is_root):
        self.near = sorted(near)
        self.distance = 0 if is_root else 9
        self.via = None

    def start(self):
        self.broadcast(self.near, self.distance)

    def receive(self, sender, distance):
        if distance + 1 < self.distance:
            self.distance, self.via = distance + 1, sender
            self.broadcast(self.near, self.distance)


@acyclic
def loop_free(router):
    return router.via


def routeless(graph=LINE, judged=False):
    routers = {name: Router(graph[name], judged and name == min(graph)) for name in graph}
    return Network(routers, graph, always=[loop_free])


class Direct(pubsub.Broker):
    """Serves its own clients, which suffices for one broker."""

    def on_publish(self, event):
        self.broadcast(self.clients, event)


class Ticking(Direct):
    def start(self):
        self.set_timer("tick")

    def timeout(self, name):
        self.set_timer("tick")


class Deaf(pubsub.Broker):
    """Delivers nothing, and has a timer that can never fire."""

    def start(self):
        self.set_timer("wait")

    def timeout(self, name):
        return LATER


class Client(pubsub.Subscriber):
    def on_message(self, event):
        if pubsub.matches(event, self.filters):
            self.deliver(event)


ONE_BROKER = {"promises": ["no_loss"], "brokers": 1, "moves": 0, "events": 1}
direct = pubsub.model(Direct, Client, **ONE_BROKER)
ticking = pubsub.model(Ticking, Client, **ONE_BROKER)
deaf = pubsub.model(Deaf, Client, **ONE_BROKER)


def migrate(i, b_o, b_n, rules):
    return links.migrate(i, b_o, b_n, rules)


migrating = variant("mft-pubsub-r", replace={links.migrate: migrate})
