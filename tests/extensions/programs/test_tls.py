"""TLS passes as plain bytes through the libraries' own layers, and makes up no answer."""

import asyncio
import re
import ssl
from pathlib import Path

import pytest

from roamcheck import ModelError, Network, Program, check
from support.one_program import OneProgram
from support.tables import sample

RESPONSE = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"
NO_TIMERS = {"ping_interval": None, "open_timeout": None, "close_timeout": None}


def server_context():
    """The certificate exists only on the program's own disk."""
    Path("server.pem").write_text("never parsed")
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain("server.pem")
    return context


class Server(Program):
    overlaps = 0
    patient = True  # or aiohttp may close an idle connection before the request arrives

    def __init__(self, library):
        self.library = library

    async def main(self):
        await getattr(self, f"by_{self.library}")()

    async def respond(self, reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(RESPONSE)
        writer.close()

    async def by_plain(self):
        await asyncio.start_server(self.respond, port=443)

    async def by_asyncio(self):
        await asyncio.start_server(self.respond, port=443, ssl=server_context())

    async def by_start_tls(self):
        async def upgrade(reader, writer):
            await reader.readline()
            writer.write(b"go ahead\n")
            await writer.start_tls(server_context())
            await self.respond(reader, writer)

        await asyncio.start_server(upgrade, port=443)

    async def by_anyio(self):
        import anyio
        from anyio.streams.tls import TLSListener

        async def respond(stream):
            async with stream:
                await stream.receive()
                await stream.send(RESPONSE)

        listener = await anyio.create_tcp_listener(local_host="0.0.0.0", local_port=443)
        await TLSListener(listener, server_context()).serve(respond)

    async def by_aiohttp(self):
        from aiohttp import web

        async def respond(request):
            return web.Response(text="ok" if request.secure else "no")

        self.runner = web.ServerRunner(web.Server(respond, access_log=None))
        await self.runner.setup()
        await web.TCPSite(self.runner, port=443, ssl_context=server_context()).start()

    async def by_websockets(self):
        from websockets.asyncio.server import serve

        async def respond(connection):
            await connection.send(b"ok")
            await connection.wait_closed()

        await serve(respond, port=443, ssl=server_context(), compression=None, **NO_TIMERS)


class Client(Program):
    overlaps = 0
    body = None

    def __init__(self, library):
        self.library = library

    async def main(self):
        self.body = (await getattr(self, f"by_{self.library}")())[-2:]

    async def request(self, reader, writer):
        writer.write(b"GET / HTTP/1.1\r\n\r\n")
        data = await reader.read()
        writer.close()
        await writer.wait_closed()
        return data

    async def by_asyncio(self):
        return await self.request(*await asyncio.open_connection("server", 443, ssl=True))

    async def by_start_tls(self):
        reader, writer = await asyncio.open_connection("server", 443)
        writer.write(b"STARTTLS\n")
        await reader.readline()
        await writer.start_tls(ssl.create_default_context(), server_hostname="server")
        return await self.request(reader, writer)

    async def by_anyio(self):
        import anyio

        async with await anyio.connect_tcp("server", 443, tls=True) as stream:
            await stream.send(b"GET / HTTP/1.1\r\n\r\n")
            return b"".join([data async for data in stream])

    async def by_httpx(self):
        import httpx

        async with httpx.AsyncClient(timeout=None, trust_env=False) as client:
            return (await client.get("https://server/")).content

    async def by_aiohttp(self):
        import aiohttp

        async with aiohttp.ClientSession(timeout=aiohttp.ClientTimeout()) as session:
            return await (await session.get("https://server/")).read()

    async def by_websockets(self):
        from websockets.asyncio.client import connect

        async with connect("wss://server/", compression=None, proxy=None, **NO_TIMERS) as peer:
            return await peer.recv()


def answered(client):
    return client.body == b"ok"


def exchange(client, server, **options):
    nodes = {"client": Client(client), "server": Server(server)}
    return Network(nodes, transport="tcp", eventually_always=[answered], **options)


@pytest.mark.parametrize(
    ("client", "server"),
    sample(
        [
            ("asyncio", "asyncio"),
            ("start_tls", "start_tls"),
            ("anyio", "anyio"),
            ("httpx", "plain"),
            ("aiohttp", "aiohttp"),
            ("websockets", "websockets"),
        ],
        rows=1,
        seed=5,
    ),
)
def test_a_request_is_answered_under_a_stated_assumption(client, server):
    if client != "start_tls":
        pytest.importorskip(client)
    result = check(exchange(client, server))
    assert result.properties["answered"].status == "holds", result
    owners = "client" if server == "plain" else "client, server"
    assert f"TLS in {owners} is plain bytes" in str(result)


@pytest.mark.slow
@pytest.mark.parametrize("deviations", [None, 1])
def test_a_disconnect_reaches_the_program(deviations):
    result = check(exchange("asyncio", "asyncio", disconnects=1), deviations=deviations)
    assert "ConnectionResetError" in str(result)
    assert not result.ok


CONNECTED = """
accepted = asyncio.Queue()
own = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context = ssl.create_default_context()
{before}
await asyncio.start_server(lambda *pair: accepted.put_nowait(pair), port=443, ssl=own)
_, writer = await asyncio.open_connection("subject", 443, ssl=context)
server_reader, server_writer = await accepted.get()
tls = writer.get_extra_info("ssl_object")
self.result = {question}
"""


def asking(question, before="", **parts):
    return OneProgram(CONNECTED.format(question=question, before=before), **parts)


@pytest.mark.parametrize(
    "question",
    sample(
        [
            "tls.getpeercert()",
            "tls.getpeercert(binary_form=True)",
            "writer.get_extra_info('peercert')",
            "writer.get_extra_info('cipher')",
            "tls.version()",
            "tls.selected_alpn_protocol()",
            "tls.get_channel_binding()",
        ],
        rows=2,
    ),
)
def test_a_question_for_the_handshake_is_refused_with_a_stub_that_works(question, tmp_path):
    program = asking(question)
    with pytest.raises(ModelError, match=program.location(question)) as caught:
        program.check(tmp_path)
    stubs = re.search(r"stubs = \{.*\}", str(caught.value))[0].replace("ANSWER", "'given'")
    stubbed = asking(question, members=stubs, expected="subject.result == 'given'")
    assert stubbed.check(tmp_path).ok


@pytest.mark.parametrize(
    ("question", "answer"),
    [
        ("server_writer.get_extra_info('peercert', 'absent')", "None"),
        ("isinstance(tls, ssl.SSLObject), tls.server_hostname", "(True, 'subject')"),
        ("writer.write(b'x' * 20_000) or len(await server_reader.readexactly(20_000))", "20_000"),
    ],
)
def test_what_needs_no_handshake_is_answered(question, answer, tmp_path):
    assert asking(question, expected=f"subject.result == {answer}").check(tmp_path).ok


@pytest.mark.parametrize("question", ["('peercert')", "('ssl_object').getpeercert()"])
def test_a_property_gets_no_made_up_certificate(question, tmp_path):
    program = asking("writer", expected=f"bool(subject.result.get_extra_info{question})")
    with pytest.raises(ModelError, match=r"a property needs ssl\.SSLObject\.getpeercert"):
        program.check(tmp_path)


def test_a_callback_that_would_never_run_is_refused(tmp_path):
    with pytest.raises(ModelError, match="sni_callback"):
        asking("None", before="own.sni_callback = print").check(tmp_path)


@pytest.mark.parametrize(
    ("mistake", "error"),
    [
        ("own.load_cert_chain('missing.pem')", "FileNotFoundError"),
        ("context = own", "Cannot create a client socket"),
    ],
)
def test_a_wrong_context_fails_as_it_would_for_real(mistake, error, tmp_path):
    result = asking("None", before=mistake).check(tmp_path)
    assert not result.ok
    assert error in str(result)
