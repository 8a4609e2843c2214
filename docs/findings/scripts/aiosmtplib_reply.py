"""aiosmtplib 5.1.3: after a cancellation, a command gets the previous reply. Uses loopback."""

import asyncio
from contextlib import suppress

import aiosmtplib


async def serve(reader, writer):
    writer.write(b"220 ready\r\n")
    while command := await reader.readline():
        await asyncio.sleep(0.2)
        writer.write(b"250 " + command)


async def main(timeout):
    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    host, port = server.sockets[0].getsockname()
    smtp = aiosmtplib.SMTP(hostname=host, port=port, local_hostname="client", start_tls=False)
    await smtp.connect()
    with suppress(TimeoutError):
        await asyncio.wait_for(smtp.execute_command(b"NOOP a"), timeout)
    reply = await smtp.execute_command(b"NOOP b")
    print(f"{timeout=}: NOOP b gets the reply to", reply.message)
    smtp.close()
    await asyncio.sleep(0.3)  # lets the server finish


asyncio.run(main(timeout=None))
asyncio.run(main(timeout=0.1))
