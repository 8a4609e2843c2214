"""Two programs that keep their data on a disk, and that a crash may catch halfway."""

import asyncio
import json
import os
import sqlite3
from pathlib import Path

from roamcheck import Network, Program


class Counter(Program):
    overlaps = 0
    loaded = None

    def __init__(self, is_atomic):
        self.is_atomic = is_atomic

    async def main(self):
        path = Path("data/count.json")
        path.parent.mkdir(exist_ok=True)
        self.loaded = json.loads(path.read_text()) if path.exists() else 0
        for count in range(self.loaded + 1, 3):
            with open("data/new" if self.is_atomic else path, "w") as file:
                await asyncio.sleep(1)
                json.dump(count, file)
            os.replace(file.name, path)


class Bank(Program):
    overlaps = 0
    total = None

    def __init__(self, is_atomic):
        self.is_atomic = is_atomic

    async def main(self):
        db = sqlite3.connect("bank.db")
        with db:
            db.execute("create table if not exists money (owner primary key, amount)")
            db.execute("insert or ignore into money values ('x', 2), ('y', 0)")
        self.total, self.loaded = db.execute(
            "select sum(amount), min(amount) from money"
        ).fetchone()
        while db.execute(
            "update money set amount = amount - 1 where owner = 'x' and amount"
        ).rowcount:
            if not self.is_atomic:
                db.commit()
            await asyncio.sleep(1)
            db.execute("update money set amount = amount + 1 where owner = 'y'")
            db.commit()


def survives(a):
    return getattr(a, "loaded", None) == 1


def is_conserved(a):
    return a.total in (None, 2)


def saved_counter(is_atomic=False):
    return Network({"a": Counter(is_atomic)}, crashes=1, sometimes=[survives])


def transfer(is_atomic=False):
    return Network({"a": Bank(is_atomic)}, crashes=1, always=[is_conserved], sometimes=[survives])
