"""Replication of a hash chain, with hmac, base64, reduce and __post_init__."""

import base64
import hmac
import logging
from dataclasses import asdict, dataclass, replace
from functools import reduce
from json import dumps
from roamcheck import Inject, Network

logger = logging.getLogger("chain")


@dataclass(frozen=True)
class Block:
    parent: str
    text: str

    def __post_init__(self):
        object.__setattr__(self, "text", self.text.strip())

    def digest(self):
        body = dumps(asdict(self), sort_keys=True).encode()
        return base64.b32encode(hmac.digest(b"key", body, "sha1")).decode()[:8]


@dataclass(frozen=True)
class Ledger:
    blocks: tuple = ()

    @property
    def head(self):
        return self.blocks[-1].digest() if self.blocks else ""

    def extended(self, block):
        logger.debug("appending %r", block)
        return replace(self, blocks=self.blocks + (block,))


class Primary(Ledger):
    def receive(self, sender, text):
        block = Block(self.head, text)
        return self.extended(block), [("backup", block)]


class Backup(Ledger):
    def receive(self, sender, block):
        return self.extended(block) if block.parent == self.head else self


def linked(ledger: Ledger):
    return reduce(lambda h, b: b.digest() if b.parent == h else None, ledger.blocks, "") is not None


def model():
    return Network(
        {"primary": Primary(), "backup": Backup()},
        moves=[Inject("primary", " one"), Inject("primary", "two ")],
        duplicates=1,
        always=[linked],
        when_quiescent=[lambda primary, backup: primary.head == backup.head],
    )
