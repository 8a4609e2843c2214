"""Stand-ins for a CircuitPython board and its antenna. Import this before a radio's driver."""

import asyncio
import sys
from types import ModuleType

PORT = 7000


class Unused:
    """A bus or a pin, which a fake chip never touches."""

    def __init__(self, *arguments, **options):
        pass


def provide(name, **contents):
    module = sys.modules[name] = ModuleType(name)
    vars(module).update(contents)
    return module


provide("micropython", const=lambda value: value)
provide("busio", SPI=Unused)
provide("digitalio", DigitalInOut=Unused)
provide("circuitpython_typing", ReadableBuffer=bytes, WriteableBuffer=bytearray)
provide(
    "adafruit_bus_device", spi_device=provide("adafruit_bus_device.spi_device", SPIDevice=Unused)
)


class Antenna(asyncio.DatagramProtocol):
    """Sends each frame to all neighbours, over simulated UDP. Frames never collide."""

    def __init__(self, neighbours, hear):
        self.neighbours = neighbours
        self.hear = hear

    async def open(self):
        self.transport, _ = await asyncio.get_running_loop().create_datagram_endpoint(
            lambda: self, local_addr=("0.0.0.0", PORT)
        )

    def datagram_received(self, frame, address):
        self.hear(frame)

    def send(self, frame):
        for name in self.neighbours:
            self.transport.sendto(bytes(frame), (name, PORT))
