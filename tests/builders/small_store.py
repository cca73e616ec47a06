"""A key-value server with room for 20 pending writes. usage: small_store.py DATA [DEFECT]"""

import asyncio
import dbm.sqlite3
import os
import signal
import sys

DATA, DEFECT = [*sys.argv[1:], ""][:2]
os.makedirs(DATA, exist_ok=True)
store = dbm.sqlite3.open(f"{DATA}/store", "c")  # noqa: SIM115
pending, is_wedged = 0, False


async def respond(method: str, key: str, value: bytes) -> tuple[int, bytes]:
    global pending, is_wedged
    if method == "GET":
        await asyncio.sleep(0.005)
        return (200, store[key]) if key in store else (404, b"")
    if is_wedged or pending >= 20:
        is_wedged = DEFECT == "wedges"
        return (200 if DEFECT == "drops" else 503), b""
    if DEFECT == "refuses-large" and len(value) > 4096:
        return 413, b""
    pending += 1
    await asyncio.sleep(0.8 if DEFECT == "slow" and pending > 5 else 0.1)
    pending -= 1
    store[key] = value[:4096] if DEFECT == "truncates" else value
    return 200, b""


async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    try:
        while True:
            head = (await reader.readuntil(b"\r\n\r\n")).decode().split("\r\n")
            size = sum(int(line.split()[1]) for line in head if line.lower().startswith("content-length:"))
            status, body = await respond(*head[0].split()[:2], await reader.readexactly(size))
            writer.write(b"HTTP/1.1 %d -\r\nContent-Length: %d\r\n\r\n%b" % (status, len(body), body))
    except OSError, asyncio.IncompleteReadError:
        writer.close()


async def main() -> None:
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, os._exit, 0)
    await (await asyncio.start_server(serve, "127.0.0.1", 8000, backlog=1024)).serve_forever()


asyncio.run(main())
