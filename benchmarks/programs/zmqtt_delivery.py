"""zmqtt as a subscriber or publisher, with a persistent session and a connection that can break.

    pip install zmqtt==0.2.5

`no_loss` fails: zmqtt holds a QoS 2 message back until its PUBREL, but forgets it on reconnecting.
"""

import asyncio
import sys
from contextlib import suppress
from pathlib import Path

from zmqtt import MQTTError, QoS, create_client

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "examples" / "programs"))
from mqtt_server import PAYLOADS, Device, delivery


class Client(Device):
    clock_limit = 25  # seconds, which is before the first ping

    async def main(self):
        self.unsent = list(PAYLOADS)
        while True:  # the library reconnects by itself, but a call in progress raises
            client = create_client(self.host, self.port, client_id="device", clean_session=False)
            with suppress(OSError, MQTTError):
                async with client as self.client:
                    return await super().main()
            await asyncio.sleep(1)

    async def receiver(self):
        async with self.client.subscribe("news", qos=QoS(self.qos)) as messages:
            async for message in messages:
                self.got.append(message.payload)

    async def sender(self):
        while self.unsent:
            payload = self.unsent.pop(0)
            await self.client.publish("news", payload, qos=QoS(self.qos))
            self.sent.append(payload)


model = delivery(Client)
