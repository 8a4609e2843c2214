"""kademlia 2.2.3: `set` raises, instead of returning False, if no peer answers. Uses loopback."""

import asyncio
import logging

from kademlia.network import Server

logging.disable()


async def main(is_silent):
    peer, node = Server(), Server()
    for server in (peer, node):
        await server.listen(0, "127.0.0.1")
    await node.bootstrap([peer.transport.get_extra_info("sockname")])
    if is_silent:
        peer.protocol.datagram_received = lambda data, address: None
    try:
        print(f"{is_silent=}: set returns", await node.set("key", "value"))
    except ValueError as error:
        print(f"{is_silent=}: set raises", type(error).__name__)
    node.stop()
    peer.stop()


asyncio.run(main(is_silent=False))
asyncio.run(main(is_silent=True))
