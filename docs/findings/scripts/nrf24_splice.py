"""circuitpython-nrf24l01 2.2.0: the fragments of two senders become one message, if they interleave
and have the same frame id. The chip and the board are fakes."""

import sys
from importlib import import_module
from itertools import chain
from unittest.mock import MagicMock

PACKAGE = "circuitpython_nrf24l01"

for name in ("busio", "digitalio", "adafruit_bus_device.spi_device", "micropython"):
    sys.modules[name] = MagicMock(const=lambda value: value)


def boot(address):
    """Return a node and its chip. Each imports the library anew, to count its own frame ids."""
    for name in [name for name in sys.modules if name.startswith(PACKAGE)]:
        del sys.modules[name]
    chip = MagicMock()
    chip.read.return_value = None
    import_module(f"{PACKAGE}.network.mixins").RF24 = MagicMock(return_value=chip)
    return import_module(f"{PACKAGE}.rf24_network").RF24Network(None, None, None, address), chip


def fragments(address, message):
    node, chip = boot(address)
    header = import_module(f"{PACKAGE}.network.structs").RF24NetworkHeader(0, 1)
    assert node.send(header, message)
    return [bytearray(call.args[0]) for call in chip.send.call_args_list]


def receive(title, frames):
    root, chip = boot(0)
    messages = []
    for frame in frames:
        chip.read.side_effect = [frame, None]
        root.update()
        while root.available():
            messages.append(root.read().message.decode())
    is_spliced = any("a" in message and "b" in message for message in messages)
    print(f"{title}: {messages}", "spliced" if is_spliced else "intact")


first, second = fragments(1, b"a" * 60), fragments(2, b"b" * 60)
receive("one after the other", first + second)
receive("interleaved", chain(*zip(first, second, strict=True)))
