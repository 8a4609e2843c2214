"""gmqtt as a subscriber or publisher, with a persistent session and a connection that can break.

    pip install gmqtt==0.8.0

`no_duplicate` fails: gmqtt keeps no record of the QoS 2 messages that await their PUBREL, so it
delivers the copy that the broker resends.
"""

import asyncio
import sys
from pathlib import Path

import gmqtt

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "examples" / "programs"))
from mqtt_server import NEVER, PAYLOADS, Device, delivery


class Client(Device):
    clock_limit = 25  # seconds, which is before the first ping

    async def main(self):
        self.client = gmqtt.Client("device", clean_session=False, session_expiry_interval=NEVER)
        await super().main()

    async def receiver(self):
        self.client.on_connect = lambda *_: self.client.subscribe("news", self.qos)
        self.client.on_message = lambda client, topic, payload, *_: self.got.append(payload)
        await self.client.connect(self.host, self.port)

    async def sender(self):
        await self.client.connect(self.host, self.port)
        for payload in PAYLOADS:
            self.client.publish("news", payload, self.qos)
            self.sent.append(payload)
            await asyncio.sleep(1)


model = delivery(Client)
