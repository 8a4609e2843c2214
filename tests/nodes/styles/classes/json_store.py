"""A key-value store that speaks JSON, with TypedDict and retransmission."""

import json
from typing import Literal, TypedDict
from roamcheck import Network, Node


class Request(TypedDict):
    id: int
    op: Literal["incr"]
    key: str


class Client(Node):
    def __init__(self, keys: list[str]) -> None:
        self.todo = [Request(id=i, op="incr", key=key) for i, key in enumerate(keys)]

    def start(self) -> None:
        if self.todo:
            self.send("db", json.dumps(self.todo[0]))
            self.set_timer("db", 0.5)
        else:
            self.cancel_timer("db")

    def timeout(self, name: str) -> None:
        self.start()

    def receive(self, sender: str, message: str) -> None:
        if self.todo and json.loads(message)["id"] == self.todo[0]["id"]:
            del self.todo[0]
            self.start()


class Database(Node):
    def __init__(self) -> None:
        self.data: dict[str, int] = {}
        self.replies: dict[int, str] = {}

    def receive(self, sender: str, message: str) -> None:
        request: Request = json.loads(message)
        if request["id"] not in self.replies:
            value = self.data[request["key"]] = self.data.get(request["key"], 0) + 1
            self.replies[request["id"]] = json.dumps({"id": request["id"], "value": value})
        self.send(sender, self.replies[request["id"]])


def model() -> Network:
    return Network(
        {"client": Client(["x", "x"]), "db": Database()},
        losses=1,
        early_timeouts=1,
        always=[lambda db: db.data.get("x", 0) <= 2],
        eventually_always=[lambda db, client: db.data == {"x": 2} and not client.todo],
    )
