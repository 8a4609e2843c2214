"""A primary/backup key-value store with fail-over, checked for linearizability.

The primary answers a request once the backup has applied it. A view service may suspect the
primary at any time, rightly or not, and then promotes the backup. The deposed primary finds out
when the backup rejects its next request.

With `local_reads`, the primary answers a read without asking the backup. A deposed primary then
returns a stale value:

    roamcheck check examples/classes/kv_store.py --set local_reads=true
"""

from dataclasses import dataclass

from roamcheck import Call, Crash, History, Network, Node, Return, linearizable


class Store:
    """The sequential specification: what the clients should be unable to tell the service from."""

    def __init__(self):
        self.data = {}

    def put(self, key, value):
        self.data[key] = value

    def get(self, key):
        return self.data.get(key)


@dataclass(frozen=True)
class Request:
    client: str
    number: int
    method: str
    args: tuple


@dataclass(frozen=True)
class Reply:
    number: int
    value: object


@dataclass(frozen=True)
class Replicate:
    request: Request


@dataclass(frozen=True)
class Replicated:
    request: Request


@dataclass(frozen=True)
class Rejected:
    request: Request


@dataclass(frozen=True)
class Promote:
    pass


class ViewService(Node):
    def start(self):
        self.set_timer("suspect the primary")

    def timeout(self, name):
        self.send("b", Promote())


class Replica(Node):
    def __init__(self):
        self.data = {}
        self.replies = {}  # the latest for each client, so that a retry is not applied twice

    def apply(self, request):
        latest = self.replies.get(request.client)
        if latest is None or latest.number < request.number:
            match request.method, request.args:
                case "put", (key, value):
                    self.data[key] = value
                    latest = Reply(request.number, None)
                case "get", (key,):
                    latest = Reply(request.number, self.data.get(key))
            self.replies[request.client] = latest
        return latest


class Primary(Replica):
    def __init__(self, local_reads):
        super().__init__()
        self.local_reads = local_reads

    def receive(self, sender, message):
        match message:
            case Request(method="get") if self.local_reads:
                self.send(sender, self.apply(message))
            case Request():
                self.send("b", Replicate(message))
            case Replicated(request):
                self.send(request.client, self.apply(request))
            case Rejected(request):
                self.send(request.client, message)


class Backup(Replica):
    def __init__(self):
        super().__init__()
        self.is_promoted = False

    def receive(self, sender, message):
        match message:
            case Promote():
                self.is_promoted = True
            case Replicate(request) if self.is_promoted:
                self.send(sender, Rejected(request))
            case Replicate(request):
                self.apply(request)
                self.send(sender, Replicated(request))
            case Request() if self.is_promoted:
                self.send(sender, self.apply(message))
            case Request():
                self.send(sender, Rejected(message))


class Client(Node):
    """Performs its operations one by one. It tries the other server at most `retries` times."""

    def __init__(self, operations, retries):
        self.operations = operations
        self.retries = retries
        self.server = "a"
        self.done = 0
        self.request = None

    def actions(self):
        # Each call is a step of its own, so that it may also begin after another client's ends.
        return [] if self.request else self.operations[self.done : self.done + 1]

    def act(self, operation):
        method, *args = operation
        self.note("history", Call(self.name, method, *args))
        self.request = Request(self.name, self.done, method, tuple(args))
        self.transmit()

    def transmit(self):
        self.send(self.server, self.request)
        if self.retries:
            self.set_timer("retry")

    def timeout(self, name):
        self.retry()

    def retry(self):
        """Repeat the request. It is still the same operation, so there is no new `Call`."""
        self.cancel_timer("retry")
        if self.retries:
            self.retries -= 1
            self.server = "b" if self.server == "a" else "a"
            self.transmit()

    def receive(self, sender, message):
        match message:
            case Reply(number, value) if self.request and number == self.request.number:
                self.note("history", Return(self.name, value))
                self.cancel_timer("retry")
                self.request = None
                self.done += 1
            case Rejected(request) if request == self.request and sender == self.server:
                self.retry()


def kv_store(local_reads=False, retries=1):
    nodes = {
        "views": ViewService(),
        "a": Primary(local_reads),
        "b": Backup(),
        "c1": Client([("put", "x", 1), ("get", "x")], retries),
        "c2": Client([("put", "x", 2)], retries),
        "history": History(Store),
    }
    return Network(nodes, may=[Crash("a")], always=[linearizable])
