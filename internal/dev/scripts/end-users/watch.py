"""Prints the values that a watch yields. Usage: watch.py blocking|asyncio ADDRESS TABLE PREFIX TOKEN_FILE"""

import asyncio
import sys
from pathlib import Path

import kvnode
import kvnode.asyncio


def show(change: kvnode.Change) -> None:
    if change.type == "synced":
        print("watching", file=sys.stderr, flush=True)
    elif change.type != "progress":
        print(change.entry.text() if change.entry else change.type, flush=True)


async def watch_with_asyncio(address: str, table: str, prefix: str, token: Path) -> None:
    client = kvnode.asyncio.Client(address, token=lambda: asyncio.to_thread(token.read_text))
    async for change in await client.table(table).watch(prefix=prefix):
        show(change)


def main() -> None:
    kind, address, table, prefix, path = sys.argv[1:]
    if kind == "asyncio":
        asyncio.run(watch_with_asyncio(address, table, prefix, Path(path)))
    else:
        for change in kvnode.Client(address, token=Path(path).read_text).table(table).watch(prefix=prefix):
            show(change)


if __name__ == "__main__":
    main()
