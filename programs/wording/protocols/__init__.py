"""Show what programs write to their sockets as HTTP, WebSocket, Redis or MQTT, or else as bytes.

A write cannot be read alone. TCP splits and joins writes, a body means nothing without its head,
and a compressed frame refers to earlier ones. So each connection of a trace is decoded from its
first byte. That gives *units*, such as the head of a request or one command, each with its place in
a *stream*: all that one end has written. A write is then described by the units that it overlaps.

A protocol is recognized only by a whole, valid first message from the client. Whatever follows the
last valid unit of a stream stays bytes.

In reading order:

    units       streams, units, and their values as text
    http        HTTP/1, which hands an upgraded connection over to `websocket`
    redis       RESP2 and RESP3
    mqtt        MQTT 3.1, 3.1.1 and 5
    abridging   shortens a text, but keeps what tells it from similar ones
    transcript  the writes of a trace, and the text of each
"""
