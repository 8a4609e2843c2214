"""A date that is only stored or sent is an assumption. A decision by one needs a `tick`."""

import pytest

from roamcheck import check
from support.one_program import OneProgram
from support.tables import sample

MODULE = """
import collections, re
import dataclasses, email.utils, gzip, heapq, json, operator, sqlite3, struct
from datetime import UTC, date, datetime, timedelta
from roamcheck import Node

class Monitor(Node):
    def noted(self, word):
        self.word = word

@dataclasses.dataclass(order=True)
class Record:
    at: datetime = dataclasses.field(default_factory=datetime.now)
    key: int = 0

def table(*stamps, file="dates.db"):
    db = sqlite3.connect(file)
    db.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, at DEFAULT CURRENT_TIMESTAMP)")
    db.executemany("INSERT INTO t (at) VALUES (?)", [(stamp,) for stamp in stamps])
    db.execute("INSERT INTO t DEFAULT VALUES")
    return db

class Peer(Program):
    overlaps = 0
    async def main(self):
        udp = socket.socket(type=socket.SOCK_DGRAM)
        udp.bind(("", 1))
        udp.setblocking(False)
        self.stamps = []
        while data := await asyncio.get_running_loop().sock_recv(udp, 99):
            self.stamps.append(json.loads(data)["at"])
            RECEIVER
"""
NOW = "datetime.now(UTC)"
TEXT = f"{NOW}.isoformat()"
STORED = [
    NOW,
    f"{{'at': {TEXT}.replace('+00:00', 'Z')}}",
    f"f'{{{NOW}:%Y-%m-%d}}: done'.encode().split()[-1] == b'done'",
    f"({NOW} + timedelta(days=1)).replace(microsecond=0).timestamp()",
    "date.today()",
    "int(time.time()), int(time.time() * 1000), time.time_ns() // 10**6",
    "time.strftime('%Y-%m-%d %H:%M:%S', time.gmtime())",
    "email.utils.formatdate(usegmt=True)",
    "gzip.decompress(gzip.compress(b'text', mtime=None))",
    "json.dumps(dataclasses.asdict(Record()), default=str)",
    "sorted([Record(key=2), Record(key=1)], key=lambda record: record.key)",
    "max(record.key for record in [Record()])",
    f"table({TEXT}).execute('SELECT id, at FROM t WHERE id > 0 ORDER BY id').fetchall()",
]
DECIDED = [
    f"{NOW} > datetime(2024, 1, 1, 12, 5, tzinfo=UTC)",
    f"({NOW} - {NOW}).total_seconds() > 5",
    f"{NOW}.weekday()",
    f"{NOW}.strftime('%H') == '13'",
    f"f'{{{NOW}:%a}}' == 'Tue'",
    f"{TEXT} < '2024-01-01T12:05'",
    f"{TEXT}[11:13] == '13'",
    f"{TEXT}.split('T')[1].startswith('13')",
    "time.strftime('%H') == '13'",
    "time.gmtime().tm_hour",
    "datetime.fromtimestamp(time.time()).hour",
    "int(time.time()) - int(time.time()) > 5",
    "int(time.time()) // 60 % 2",
    "divmod(time.time(), 60)",
    "{}.get(date.today())",
    "{int(time.time()): 1 for _ in 'a'}",
    "str(date.today()) in ['a']",
    "len(set([date.today(), date.today()]))",
    "len(set(date.today() for _ in 'ab'))",
    "len(collections.Counter([date.today()]))",
    f"getattr({NOW}, 'hour')",
    f"re.search('T(..)', {TEXT})[1]",
    f"{NOW}.ctime().split()[0]",
    f"max(*[{NOW}, {NOW}])",
    "Record() < Record()",
    "sorted([Record(), Record()], key=lambda record: record.at)",
    "min([Record(), Record()], key=operator.attrgetter('at'))",
    "max(record.at for record in [Record(), Record()])",
    "heapq.heappush([], (int(time.time()), 'job'))",
    "await asyncio.to_thread(lambda: Record().at > Record().at)",
    f"table({TEXT}).execute('SELECT id FROM t WHERE at < ?', ['2024-01-02']).fetchall()",
    "table(file=':memory:').execute('SELECT max(at) FROM t').fetchall()",
]


def checked(statements, folder, receiver="pass", **parts):
    body = f"await asyncio.to_thread(int)  # it takes any time\n{statements}"
    program = OneProgram(body, module=MODULE.replace("RECEIVER", receiver), **parts)
    if "'peer'" in statements:
        program.source = program.source.replace("Subject()}", "Subject(), 'peer': Peer()}")
    if "'monitor'" in statements:
        program.source = program.source.replace("Subject()}", "Subject(), 'monitor': Monitor()}")
    # With the doubt accepted, no second search settles it.
    result = check(program.write(folder), max_states=300, accept="coarse-clock")
    assert result.ok
    return program, result


@pytest.mark.parametrize("use", sample(STORED, rows=3))
def test_a_date_that_is_only_stored_is_an_assumption(use, tmp_path):
    _, result = checked(f"self.result = {use}", tmp_path)
    assert not result.warnings
    assert "decides by the dates that subject" in " ".join(str(result).split())


@pytest.mark.parametrize("use", sample(DECIDED, rows=4))
def test_a_decision_by_a_date_needs_a_tick(use, tmp_path):
    _, result = checked(f"self.result = {use}", tmp_path)
    assert any("set tick" in text for text in result.warnings)


@pytest.mark.parametrize("stamp", ["time.time()", TEXT])
def test_a_date_that_is_sent_needs_a_tick_only_if_the_receiver_decides(stamp, tmp_path):
    sending = (
        "udp = socket.socket(type=socket.SOCK_DGRAM)\n"
        f"for _ in 'ab': udp.sendto(json.dumps({{'at': {stamp}}}).encode(), ('peer', 1))"
    )
    assert not checked(sending, tmp_path)[1].warnings
    deciding = "self.is_newer = self.stamps[-1] > self.stamps[0]"
    program, result = checked(sending, tmp_path, receiver=deciding)
    [warning] = result.warnings
    places = program.location("sendto"), program.location("is_newer")
    assert "subject reads the clock at {} for a decision at {},".format(*places) in warning


def test_a_property_that_compares_dates_needs_a_tick_and_then_gets_no_warning(tmp_path):
    stamps = f"self.result = {NOW}, {NOW}"
    ordered = "subject.result and subject.result[0] <= subject.result[1]"
    assert "for a decision" in checked(stamps, tmp_path, expected=ordered)[1].warnings[0]
    with_tick = "tick = 1\nclock_limit = 2"
    result = checked(stamps, tmp_path, expected=ordered, members=with_tick)[1]
    assert not any("reads the clock" in text for text in result.warnings)


@pytest.mark.parametrize(("word", "is_warned"), [("'stored'", False), ("self.result", True)])
def test_a_monitor_may_decide_by_a_date_that_it_is_told(word, is_warned, tmp_path):
    _, result = checked(f"self.result = {TEXT}\nself.note('monitor', {word})", tmp_path)
    assert bool(result.warnings) == is_warned
