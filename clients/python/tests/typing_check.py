"""Checked by mypy --strict, and never run. Each ignored error must occur, or mypy reports the comment as unused."""

from datetime import UTC, datetime, timedelta
from typing import TypedDict, assert_type

import kvnode
import kvnode.asyncio
from kvnode import Entry, LockHolder


class Cart(TypedDict):
    apples: int


def mistakes(client: kvnode.Client, table: kvnode.Table, entry: Entry) -> None:
    table.create(consistancy="strong")  # type: ignore[call-arg]
    table.create(consistency="strnog")  # type: ignore[arg-type]
    table.alter(storage="dsik")  # type: ignore[arg-type]
    table.put("k", "v", if_unchanged=None)  # type: ignore[arg-type]
    table.put("k", "v", tll=1)  # type: ignore[call-arg]
    table.put("k", None)  # type: ignore[arg-type]
    table.put("k", {1, 2})  # type: ignore[arg-type]
    table.save("k", "v")  # type: ignore[arg-type]
    table.save(entry, "v", if_exists=True)  # type: ignore[call-arg]
    table.scan(prefx="a")  # type: ignore[call-arg]
    client.txn({"then": [{"op": "delete", "table": "t"}]})  # type: ignore[typeddict-item]
    print(entry.state == "faild")  # type: ignore[comparison-overlap]
    print(client.conflict("id").state == "faild")  # type: ignore[comparison-overlap]
    print(table.add_index("n")["state"] == "faild")  # type: ignore[comparison-overlap]
    print(table.settle_all()["faild"])  # type: ignore[typeddict-item]


def blocking(table: kvnode.Table, cart: Cart) -> None:
    table.create(consistency="strong", storage="disk", shards={"max": 4}, ttl=timedelta(days=1))
    table.put("k", cart, expires=datetime.now(UTC), idempotency_key=7)
    table.put_many([("a", [1]), ("b", "text")])
    assert_type(table.modify("k", lambda entry: cart), Cart)
    assert_type(table.save(table.get("k").raw, cart, ttl="1h"), Entry)
    for change in table.watch():
        change.entry.text()  # type: ignore[union-attr]
        if change.type == "put":
            assert_type(change.entry, Entry)
    with table.lock("k") as lock:
        assert_type(lock.token, int)


async def asynchronous(table: kvnode.asyncio.Table, cart: Cart) -> None:
    async def change(entry: Entry) -> Cart:
        return cart

    await table.create(consistancy="strong")  # type: ignore[call-arg]
    table.put("k", "v")  # type: ignore[unused-coroutine]
    assert_type(await table.get("k"), Entry)
    assert_type(await table.modify("k", change), Cart)
    assert_type(await table.save(await table.get("k"), cart), Entry)
    assert_type(await table.update("k", lambda entry: cart), Cart)
    async with table.watch() as changes, table.lock("k") as lock:
        assert_type(lock, kvnode.asyncio.Lock)
        async for event in changes:
            if event.type == "put":
                assert_type(event.entry, Entry)
    async for holder in table.watch_lock("k"):
        assert_type(holder, LockHolder | None)
