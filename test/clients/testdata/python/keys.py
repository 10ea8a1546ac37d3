"""Uses the empty bucket "settings" with the settings of the manual's sample."""

import asyncio
import os
import ssl

import nats
from nats.js.errors import KeyWrongLastSequenceError


async def main() -> None:
    user = os.environ["NATS_USER"]
    nc = await nats.connect(
        os.environ["NATS_URL"].split(","),
        allow_reconnect=False,  # or else it repeats a refused login
        connect_timeout=60,
        tls=ssl.create_default_context(cafile=os.environ["NATS_CA"]),
        user=user,
        password=os.environ["NATS_PASSWORD"],
        inbox_prefix=f"_REPLY.{user}",
    )
    bucket = await nc.jetstream(timeout=60).key_value("settings")

    first = await bucket.create("mode", b"eco")
    assert (await bucket.get("mode")).value == b"eco"
    watcher = await bucket.watchall()
    await bucket.update("mode", b"boost", last=first)
    try:
        await bucket.update("mode", b"stale", last=first)
    except KeyWrongLastSequenceError:
        pass
    else:
        raise AssertionError("an update of an old revision was stored")
    await bucket.put("light", b"on")
    await bucket.delete("light")

    seen: list[tuple[str, bytes | None]] = []
    async for entry in watcher:
        if entry is None:  # the end of the initial values
            continue
        seen.append((entry.key, entry.value))
        if entry.operation == "DEL":
            break
    assert seen == [("mode", b"eco"), ("mode", b"boost"), ("light", b"on"), ("light", b"")], seen
    assert await bucket.keys() == ["mode"]
    await nc.close()


asyncio.run(main())
