"""aiomqtt as a subscriber or publisher, in the loop that its manual advises for reconnecting.

    pip install aiomqtt==2.5.1 paho-mqtt==2.2.0

`in_order` fails with `--set role=sender`: a broken connection leaves the future `_connected` done,
so the next `async with` does not wait for CONNACK. paho-mqtt resends only once that has arrived.
"""

import asyncio
import sys
from contextlib import suppress
from pathlib import Path

import aiomqtt

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "examples" / "programs"))
from mqtt_server import PAYLOADS, Device, delivery


class Client(Device):
    clock_limit = 25  # seconds, which is before the first ping

    async def main(self):
        self.client = aiomqtt.Client(self.host, self.port, identifier="device", clean_session=False)
        self.unsent = list(PAYLOADS)
        while True:
            with suppress(aiomqtt.MqttError):
                async with self.client:
                    await super().main()
                    async for message in self.client.messages:
                        self.got.append(message.payload)
            await asyncio.sleep(2)

    async def receiver(self):
        await self.client.subscribe("news", self.qos)

    async def sender(self):
        while self.unsent:
            payload = self.unsent.pop(0)
            await self.client.publish("news", payload, self.qos)
            self.sent.append(payload)


model = delivery(Client)
