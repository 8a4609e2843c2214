"""anyio 4.16.0: a memory stream loses an item if asyncio cancels its reader. Uses no sockets."""

import asyncio

import anyio


async def main(cancels):
    sender, receiver = anyio.create_memory_object_stream(1)
    with sender, receiver:
        reader = asyncio.create_task(receiver.receive())
        await asyncio.sleep(0.1)
        sender.send_nowait("item")
        if cancels:
            reader.cancel()  # as `asyncio.timeout` in the same iteration would
        await asyncio.wait([reader])
        is_lost = reader.cancelled() and not receiver.statistics().current_buffer_used
        print(f"{cancels=}: the item is", "lost" if is_lost else "kept")


asyncio.run(main(cancels=False))
asyncio.run(main(cancels=True))
