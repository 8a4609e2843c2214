"""adafruit-circuitpython-rfm 1.1.0: a message is acknowledged but dropped, if its sender reboots
after one message and the first attempt is lost. The chip and the board are fakes."""

import asyncio
import sys
from unittest.mock import MagicMock

for name in ("busio", "digitalio", "adafruit_bus_device", "circuitpython_typing", "micropython"):
    sys.modules[name] = MagicMock(const=lambda value: value)

from adafruit_rfm.rfm_common import RFMSPI  # noqa: E402


class Chip(RFMSPI):
    max_packet_length = 252
    rssi = snr = losses = 0
    enable_crc = False
    incoming = None
    idle = listen = packet_sent = MagicMock(return_value=True)

    def __init__(self, air, node, destination):
        super().__init__(None, None)
        self.air, self.node, self.destination = air, node, destination
        air[node] = self

    def fill_fifo(self, packet):
        self.outgoing = bytearray(packet)

    def transmit(self):
        if self.losses:
            self.losses -= 1
        else:
            peer = self.air[self.destination]
            asyncio.get_running_loop().call_later(0.01, setattr, peer, "incoming", self.outgoing)

    def payload_ready(self):
        return self.incoming is not None

    def read_fifo(self):
        return self.incoming

    def clear_interrupt(self):
        self.incoming = None


async def collect(base, received):
    while True:
        received.append(await base.asyncio_receive_with_ack())


async def main(reboots, losses):
    air, received = {}, []
    base = asyncio.create_task(collect(Chip(air, node=0, destination=1), received))
    sender = Chip(air, node=1, destination=0)
    assert await sender.asyncio_send_with_ack(b"one")
    if reboots:
        sender = Chip(air, node=1, destination=0)
    sender.losses = losses
    assert await sender.asyncio_send_with_ack(b"two")
    await asyncio.sleep(0.1)
    base.cancel()
    outcome = "received" if b"two" in received else "dropped"
    print(f"{reboots=} {losses=}: acknowledged and {outcome}")


asyncio.run(main(reboots=False, losses=1))
asyncio.run(main(reboots=True, losses=0))
asyncio.run(main(reboots=True, losses=1))
