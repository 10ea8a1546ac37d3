"""Publish a message with retries, and consume it.

docs/develop/applications.md describes the variables and the stream ORDERS that this program needs.

    pip install nats-py
    python3 orders.py
"""

import asyncio
import os
import ssl
from collections.abc import Awaitable, Callable
from typing import TypeVar

import nats
import nats.errors
from nats.js.errors import APIError

T = TypeVar("T")
TEMPORARY = (None, 10008, 10023, 10167)  # "no responders" has no code


async def retry(request: Callable[[], Awaitable[T]]) -> T:
    """Repeat a request until it succeeds, or JetStream refuses it for good."""
    for _ in range(19):
        try:
            return await request()
        except (nats.errors.Error, asyncio.TimeoutError) as error:
            if isinstance(error, APIError) and error.err_code not in TEMPORARY:
                raise
        await asyncio.sleep(0.25)
    return await request()


async def main() -> None:
    user = os.environ["NATS_USER"]
    nc = await nats.connect(
        os.environ["NATS_URL"].split(","),
        max_reconnect_attempts=-1,
        tls=ssl.create_default_context(cafile=os.environ["NATS_CA"]),
        user=user,
        password=os.environ["NATS_PASSWORD"],
        inbox_prefix=f"_REPLY.{user}",
    )
    js = nc.jetstream(timeout=4)

    ack = await retry(lambda: js.publish("orders.new", b"eggs", headers={"Nats-Msg-Id": "order-17"}))
    print("stored as", ack.seq)

    worker = await retry(lambda: js.pull_subscribe("orders.>", durable="sample", stream="ORDERS"))
    for message in await retry(lambda: worker.fetch(1, timeout=4)):
        print("received", message.data.decode())
        await message.ack_sync(timeout=10)
    await nc.close()


asyncio.run(main())
