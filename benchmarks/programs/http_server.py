"""An HTTP server for the models of clients. It answers a request with its path."""

import asyncio

from roamcheck import Program


class Server(Program):
    overlaps = 0

    async def main(self):
        await asyncio.start_server(self.serve, port=80)

    async def serve(self, reader, writer):
        try:
            while True:
                path = (await reader.readuntil(b"\r\n\r\n")).split()[1]
                writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(path), path))
        except asyncio.IncompleteReadError, ConnectionError:
            writer.close()
