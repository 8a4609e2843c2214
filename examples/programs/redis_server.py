"""A Redis server for your models: `Network({"redis": Redis(), ...}, transport="tcp")`.

It listens on port 6379, and has expiry, blocking commands, pub/sub and transactions. A crash loses
all data. Lua scripts also need `pip install lupa`.

fakeredis executes the commands. This file replaces what needs threads or a real clock, and corrects
the commands that were found to differ from a real server's. For that it uses private classes, so it
needs one release of fakeredis.
"""

# ruff: noqa: E402
import asyncio
import math
import time
from collections import defaultdict
from contextlib import contextmanager, nullcontext
from functools import partial
from importlib.metadata import distributions
from types import SimpleNamespace

from roamcheck import ModelError, Program

FAKEREDIS = "2.42.1"
INSTALLED = next((each.version for each in distributions(name="fakeredis")), "none")
if INSTALLED != FAKEREDIS:
    raise ImportError(f"run `pip install fakeredis=={FAKEREDIS}` (installed: {INSTALLED})")

from fakeredis import FakeServer
from fakeredis._clients._tcp_server import encode_reply
from fakeredis._command_args_parsing import Timeout
from fakeredis._commands import Signature
from fakeredis._core import CommandItem, Database
from fakeredis._helpers import OK, NoResponse, SimpleError, SimpleString
from fakeredis._msgs import XREADGROUP_KEY_OR_GROUP_NOT_FOUND_MSG
from fakeredis._socket import _base
from fakeredis._socket._fakesocket import FakeSocket
from fakeredis._socket._resp import convert_to_resp2
from fakeredis.commands_mixins.list_mixin import _parse_list_end
from fakeredis.model import XStream

# The commands and options that read or move a key's deadline, or that name a date.
DATED_COMMANDS = ("ttl", "pttl", "expireat", "pexpireat", "expiretime", "pexpiretime")
DATED_COMMANDS += ("rename", "renamenx", "copy", "move", "swapdb", "info")
DATED_OPTIONS = (b"EXAT", b"PXAT", b"ABSTTL", b"GT", b"LT")
# fakeredis would accept these, but they would not have their effect.
UNSUPPORTED = ("client id", "client kill", "client pause", "client unblock", "config set")
SCRIPTING = ("eval", "evalsha", "script load")
GROUP_GONE = "NOGROUP the consumer group this client was blocked on no longer exists"
BLMOVE = Signature("blmove", "blmove", (bytes, bytes, bytes, bytes, Timeout))


class Redis(Program):
    """`commands` run at each start, such as [("SET", "stock", 3)]."""

    overlaps = 0

    def __init__(self, commands=()):
        self.commands = commands
        self.server = Server()

    async def main(self):
        self.server.load(self.commands)
        await asyncio.get_running_loop().create_server(partial(Session, self.server), port=6379)

    def get(self, key, db=0):
        """For properties: return a key's value, such as bytes or a list of them, or None."""
        keys = self.server.dbs.get(db, {})
        item = keys.get(key.encode())
        return item and item.value


class Server(FakeServer):
    """The data, its timers, and the clients that wait for it.

    A timer deletes each key that expires. So the checker knows when that happens, and the state has
    no dates, which would make each round of a loop a new state. Between commands, the `expireat` of
    such a key is infinite.
    """

    def __init__(self):
        with replaced(time, "time", float):  # or it would store the date
            super().__init__()
        self.dbs = defaultdict(partial(Keys, self.lock))
        self.timers = {}  # by database number and key
        self.blocked = []  # sessions, the longest waiting first

    def get_next_client_id(self):
        return 1  # a counter would make each reconnection a new state

    def load(self, commands):
        session = Session(self)
        for command in commands:
            words = [word if isinstance(word, bytes) else str(word).encode() for word in command]
            session._process_command(words)
        session.kill()

    @contextmanager
    def deadlines(self, is_dated):
        """Surround a command: show it the deadlines if it needs them, and then set their timers."""
        loop = asyncio.get_running_loop()
        now = time.time() if is_dated else 0.0
        for db in self.dbs.values():
            db.time = now
        shown = {}
        if is_dated:
            for (number, key), timer in self.timers.items():
                shown[number, key] = now + (timer.when() - loop.time())
                self.dbs[number][key].expireat = shown[number, key]
        yield
        old, self.timers = self.timers, {}
        for number, db in self.dbs.items():
            for key, item in [*db.items()]:
                if item.expireat is None:
                    continue
                if item.expireat is shown.get((number, key)) or item.expireat is math.inf:
                    self.timers[number, key] = old.pop((number, key))
                elif (seconds := item.expireat - now) > 0:
                    self.timers[number, key] = loop.call_later(seconds, self.expire, number, key)
                else:
                    db.delete(key)
                item.expireat = math.inf
        for timer in old.values():
            timer.cancel()

    def expire(self, number, key):
        del self.timers[number, key]
        with self.lock:
            self.dbs[number].delete(key)
        self.serve_blocked()

    def serve_blocked(self):
        # Start again after each success, since BLMOVE fills a list that another client may await.
        while any(session.retry() for session in self.blocked):
            pass


class Keys(Database):
    """One database, which leaves expiry to the server's timers."""

    def expired(self, item):
        return False

    def schedule_expiry(self, key, expireat):
        pass

    def delete(self, key):
        del self[key]
        self.notify_watch(key)

    def swap(self, other):
        super().swap(other)
        if other is not self:
            for key in [*self, *other]:
                self.notify_watch(key)
                other.notify_watch(key)


class Session(FakeSocket, asyncio.Protocol):
    """One client's connection."""

    def __init__(self, server):
        # fakeredis would store the date, and the next value of a global counter.
        with replaced(time, "time", float), replaced(_base, "_get_next_file_no", int):
            super().__init__(server, db=0, client_class=object)
        self.responses = self.response_ready = None  # these are for threads
        self.transport = self.waiting = None

    def connection_made(self, transport):
        self.transport = transport

    def data_received(self, data):
        self.sendall(data)

    def connection_lost(self, error):
        if self.waiting:
            self.stop_waiting()
        self.kill()

    def _decode_result(self, result):
        """fakeredis calls this with each command's result, and then passes that on."""
        if isinstance(result, SimpleError) and not self.transport:
            raise ModelError(f"one of the commands of Redis(...) failed: {result.value}")
        return result if isinstance(result, NoResponse) else encode(result, self._resp_version)

    def put_response(self, data):
        if isinstance(data, list):  # a message of pub/sub, for which RESP3 has its own type
            marker = b">" if self._resp_version == 3 else b"*"
            data = marker + encode(data, self._resp_version)[1:]
        if self.transport:
            self.transport.write(data)

    def _process_command(self, fields):
        if fields and fields[0].upper() == b"QUIT":  # fakeredis lacks it
            self.pause()
            self.transport.write(b"+OK\r\n")
            self.transport.close()
            return
        with replaced(_base, "time", SimpleNamespace(time=float)):  # see Server.deadlines
            super()._process_command(fields)
        self._server.serve_blocked()

    def _name_to_func(self, name):
        if name in UNSUPPORTED:
            raise ModelError(f"this Redis has no {name.upper()}")
        if name in SCRIPTING and not hasattr(self, "eval"):
            raise ModelError(f"{name.upper()} needs Lua: run `pip install lupa`")
        function, signature = super()._name_to_func(name)
        return function, BLMOVE if name == "blmove" else signature

    def _run_command(self, function, signature, arguments, from_script):
        is_dated = signature.name in DATED_COMMANDS
        if signature.name not in SCRIPTING:  # each command of a script comes here by itself
            is_dated |= any(word.upper() in DATED_OPTIONS for word in arguments)
        # fakeredis rejects most commands of a subscriber, which is right only for RESP2.
        is_rejected = self._pubsub and signature.name not in self.ACCEPTED_COMMANDS_WHILE_PUBSUB
        exemption = nullcontext()
        if is_rejected and self._resp_version == 3:
            exemption = replaced(self, "_pubsub", 0)
        with exemption, self._server.deadlines(is_dated):
            return super()._run_command(function, signature, arguments, from_script)

    def _blocking(self, timeout, attempt, shape=lambda result: result):
        """Reply at once if `attempt` has a result. Otherwise read no command until it has one."""
        result = attempt(True)
        if result is not None or self._in_transaction or self._script_resp:
            return shape(result)
        timer = None
        if timeout:
            timer = asyncio.get_running_loop().call_later(timeout, self.wake, None)
        self.waiting = SimpleNamespace(attempt=attempt, shape=shape, timer=timer)
        self._server.blocked.append(self)
        self.pause()
        return NoResponse()

    def retry(self):
        """Try the blocked command again, and return whether it has ended."""
        with self._server.lock, self._server.deadlines(is_dated=False):
            try:
                result = self.waiting.attempt(False)
            except SimpleError as error:
                # A pop goes on waiting if its key gets a value of another type.
                pops = self._bzpop, self._zmpop, self._lmpop
                result = None if getattr(self.waiting.attempt, "func", None) in pops else error
        if result is not None:
            self.wake(result)
        return result is not None

    def wake(self, result):
        if not isinstance(result, SimpleError):
            result = self.waiting.shape(result)
        if self._resp_version == 2:
            result = convert_to_resp2(result)
        self.put_response(self._decode_result(result))
        self.stop_waiting()
        asyncio.get_running_loop().call_soon(self.resume)

    def stop_waiting(self):
        if self.waiting.timer:
            self.waiting.timer.cancel()
        self.waiting = None
        self._server.blocked.remove(self)

    def resume(self):
        if not self._killed:
            super().resume()

    # The rest corrects fakeredis.

    def blmove(self, source, target, take, put, timeout):
        """Wait for a list that does not exist yet."""
        ends = _parse_list_end(take), _parse_list_end(put)
        move_one = partial(self._blmovem_pass, source, target, *ends, False, 1, False)
        return self._blocking(timeout, move_one, shape=lambda moved: moved and moved[0])

    def _lmpop(self, *arguments):
        """Delete the list if it is now empty, and tell those who WATCH it."""
        if popped := super()._lmpop(*arguments):
            key = CommandItem(popped[0], self._db, item=self._db[popped[0]])
            key.updated()
            key.writeback()
        return popped

    def sadd(self, key, *members):
        """Tell those who WATCH the set only if it changes."""
        return 0 if all(each in key.value for each in members) else super().sadd(key, *members)

    def xdel(self, key, *ids):
        """Tell those who WATCH the stream."""
        if deleted := super().xdel(key, *ids):
            key.updated()
        return deleted

    def xgroup_create(self, key, *arguments):
        """A new group of an existing stream is no change for those who WATCH it."""
        existed = key.value is not None
        super().xgroup_create(key, *arguments)
        key._modified = not existed
        return OK

    def xreadgroup(self, keyword, group, consumer, *arguments):
        """A missing stream gives NOGROUP too, on which clients create their group."""
        words = [word.upper() for word in arguments]
        keys_and_ids = arguments[words.index(b"STREAMS") + 1 :] if b"STREAMS" in words else ()
        if len(keys_and_ids) % 2 == 0:  # or else fakeredis reports the syntax
            for key in keys_and_ids[: len(keys_and_ids) // 2]:
                if self.stream_at(key) is None:
                    message = XREADGROUP_KEY_OR_GROUP_NOT_FOUND_MSG
                    raise SimpleError(message.format(key.decode(), group.decode()))
        return super().xreadgroup(keyword, group, consumer, *arguments)

    def _xreadgroup(self, consumer, reads, *options, blocking):
        """Look each group up again, since it may have gone while this client was blocked."""
        current = []
        for group, key, start in reads:
            item = self._db.get(key)
            if item is None or not isinstance(item.value, XStream):
                raise SimpleError("UNBLOCKED the stream key no longer exists")
            if (found := item.value.group_get(group.name)) is None:
                raise SimpleError(GROUP_GONE)
            current.append((found, key, start))
        return super()._xreadgroup(consumer, current, *options, blocking=blocking)

    def _xread(self, starts, *options, **keywords):
        """Give WRONGTYPE for a key that is no stream, unless the client is waiting already."""
        try:
            for key, _ in starts:
                self.stream_at(key)
        except SimpleError:
            if self.waiting:
                return None
            raise
        return super()._xread(starts, *options, **keywords)

    def stream_at(self, key):
        return self._stream_value(CommandItem(key, self._db, item=self._db.get(key)))

    def psetex(self, key, milliseconds, value):
        """Do not round down to whole seconds."""
        super().psetex(key, milliseconds, value)
        key.expireat = self._db.time + milliseconds / 1000
        return OK

    def _unsubscribe(self, channels, subscribers, kind):
        """Reply even if there was no subscription."""
        if not channels and not any(self in each for each in subscribers.values()):
            channels = [None]
        return super()._unsubscribe(channels, subscribers, kind)

    def _keyspace_notifications(self, keys, event):
        """Send none, as a real server does by default."""


def encode(value, protocol):
    if isinstance(value, SimpleString):
        return b"+%s\r\n" % value.value
    if isinstance(value, SimpleError):
        return f"-{value.value}\r\n".encode()
    if isinstance(value, list):
        return b"*%d\r\n" % len(value) + b"".join(encode(item, protocol) for item in value)
    return encode_reply(value, protocol, nested=True)


@contextmanager
def replaced(owner, name, value):
    original = getattr(owner, name)
    setattr(owner, name, value)
    try:
        yield
    finally:
        setattr(owner, name, original)
