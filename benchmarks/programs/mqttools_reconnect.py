"""mqttools 0.50.0: a broker, a publisher, and a subscriber that reconnects as in its examples.

Messages have QoS 0, so some may be lost. But a subscriber that stays connected must get one.
"""

import asyncio

import mqttools

from roamcheck import Network, Program


class Process(Program):
    overlaps = 0
    patient = True


class Broker(Process):
    async def main(self):
        await mqttools.Broker(("0.0.0.0", 1883)).serve_forever()


class Publisher(Process):
    async def main(self):
        while True:
            async with mqttools.Client("broker", 1883, self.name) as client:
                while client.messages.empty():  # a lost connection puts None there
                    client.publish(mqttools.Message("news", b"hello"))
                    await asyncio.sleep(20)


class Subscriber(Process):
    has_heard = False

    async def main(self):
        client = mqttools.Client("broker", 1883, self.name, subscriptions=["news"])
        while True:
            await client.start()
            while await client.messages.get():
                self.has_heard = True
            self.has_heard = False
            await client.stop()


def hears(subscriber):
    return subscriber.has_heard


def mqttools_reconnect(disconnects=1):
    return Network(
        {"broker": Broker(), "publisher": Publisher(), "subscriber": Subscriber()},
        transport="tcp",
        disconnects=disconnects,
        early_timeouts=0,
        eventually_always=[hears],
    )
