"""amqtt 0.12.1: a broker, a publisher, and a subscriber that reconnects to its session.

MQTT 3.1.1 delivers a message at least once with QoS 1, and exactly once with QoS 2.
"""

import asyncio
from contextlib import suppress

from amqtt.broker import Broker
from amqtt.client import MQTTClient

from roamcheck import Network, Program

URI = "mqtt://user:password@broker"  # the broker keeps no session for an anonymous client


class Process(Program):
    overlaps = 0
    patient = True
    horizon = 8  # excludes the pings

    def __init__(self, qos=None):
        self.qos = qos

    async def connect(self):
        config = {"cleansession": False, "reconnect_retries": -1, "plugins": {}}
        self.client = MQTTClient(self.name, config)
        await self.client.connect(URI)


class Server(Process):
    dormant_timers = ("Broker._session_monitor",)  # no session expires here

    async def main(self):
        listeners = {"default": {"type": "tcp", "bind": "0.0.0.0:1883"}}
        plugins = {"amqtt.plugins.authentication.AnonymousAuthPlugin": {"allow_anonymous": False}}
        self.broker = Broker({"listeners": listeners, "plugins": plugins})
        await self.broker.start()


class Publisher(Process):
    """Publishes once the subscriber has said that it is subscribed."""

    exits_with_main = False
    is_acknowledged = False

    async def main(self):
        await self.connect()
        await self.client.subscribe([("ready", 0)])
        await self.client.deliver_message()
        with suppress(TimeoutError, asyncio.CancelledError):  # the connection broke
            await self.client.publish("news", b"hello", self.qos)
            self.is_acknowledged = True


class Subscriber(Process):
    received = 0

    async def main(self):
        await self.connect()
        await self.client.subscribe([("news", self.qos)])
        await self.client.publish("ready", b"yes", 0, retain=True)
        while True:
            if await self.client.deliver_message():
                self.received += 1


def at_most_once(subscriber):
    return subscriber.qos < 2 or subscriber.received <= 1


def at_least_once(publisher, subscriber):
    return subscriber.received > 0 or not publisher.is_acknowledged


def amqtt_sessions(qos=1, disconnects=1):
    return Network(
        {"broker": Server(), "publisher": Publisher(qos), "subscriber": Subscriber(qos)},
        transport="tcp",
        disconnects=disconnects,
        early_timeouts=0,
        always=[at_most_once],
        eventually_always=[at_least_once],
    )
