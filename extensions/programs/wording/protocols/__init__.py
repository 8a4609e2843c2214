"""Decode the socket writes of programs, so that a trace shows HTTP, WebSocket, Redis or MQTT.

A write cannot be decoded alone. TCP splits and joins writes, a body means nothing without its head,
and a compressed frame refers to earlier ones. So each byte stream, all that one end of a connection
has written, is decoded from its first byte. That gives protocol data units, such as the head of a
request or one command. A write is then described by the units that it overlaps.

A protocol is recognized only by a whole, valid first message from the client. Whatever follows the
last valid unit of a stream is shown as bytes.

In reading order:

    units       streams, units, and their values as text
    http        HTTP/1, which hands an upgraded connection over to `websocket`
    redis       RESP2 and RESP3
    mqtt        MQTT 3.1, 3.1.1 and 5
    abridging   shortens a text, but keeps where it differs from similar texts
    transcript  the writes of a trace, and the text of each
"""
