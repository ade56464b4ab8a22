"""Relays each connection to the node whose address is in a file at that time. It refuses them while the file is empty.

Usage: relay.py ADDRESS_FILE [NAME]

It prints its own address. With NAME, it changes the Host header of the requests, so that the node sees what clients
would send if NAME resolved to that address.
"""

import asyncio
import re
import sys
from contextlib import suppress
from pathlib import Path

HOST = re.compile(rb"(?i)(\r\nhost: )127\.0\.0\.1")


async def copy(source: asyncio.StreamReader, target: asyncio.StreamWriter, name: str = "") -> None:
    """The clients send the head of a small request in one piece."""
    with suppress(ConnectionError):
        while data := await source.read(1 << 16):
            target.write(HOST.sub(rb"\g<1>" + name.encode(), data) if name else data)
            await target.drain()
    target.close()


async def main(address_file: str, name: str = "") -> None:
    async def relay(from_client: asyncio.StreamReader, to_client: asyncio.StreamWriter) -> None:
        host, _, port = Path(address_file).read_text().strip().rpartition(":")
        if port:
            from_node, to_node = await asyncio.open_connection(host, int(port))
            await asyncio.gather(copy(from_client, to_node, name), copy(from_node, to_client))
        to_client.close()

    server = await asyncio.start_server(relay, "127.0.0.1", 0)
    print(f"127.0.0.1:{server.sockets[0].getsockname()[1]}", flush=True)
    await server.serve_forever()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
