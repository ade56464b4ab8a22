"""The types of keyword arguments and of transactions."""

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from typing import Literal, Required, TypeAlias, TypedDict

from ._encoding import Data, IdempotencyKey, Value
from ._times import TTL

Ack: TypeAlias = Literal["local", "one", "quorum", "all", "remote"]
MergeMode: TypeAlias = Literal["three-way", "siblings", "whole"]
Scope: TypeAlias = Literal["cluster", "site"]
Scalar: TypeAlias = str | float | bool | None
HandlerConfig: TypeAlias = str | Mapping[str, object]


class ShardPolicy(TypedDict, total=False):
    """Spreads a strong table over the cluster. A shard that exceeds `keys`, `bytes` or `load` splits."""

    min: int
    max: int
    separator: str  # ends the prefix of a key group
    keys: int
    bytes: int
    load: int


class TableOptions(TypedDict, total=False):
    """The options of a table, as in the HTTP API."""

    documents: bool  # a preset: json-merge, an ordered set on disk, visible deletes and the schema True
    if_not_exists: bool  # `create` accepts a table that exists, whatever its kind and options
    schema: str | Mapping[str, object] | bool  # a JSON Schema or its text; True accepts any JSON, and "none" anything
    storage: Literal["memory", "disk", "disc"]  # a table in memory loses its keys when all nodes stop
    consistency: Literal["eventual", "strong"]
    type: Literal["set", "ordered_set", "bag", "redis"]
    handler: str  # the plugin that resolves conflicts
    handler_config: HandlerConfig | None
    merge: MergeMode | None
    removals: Literal["win", "lose"]  # against a concurrent edit inside what was removed
    unresolved: Literal["keep", "lww", "restart"]
    deletes: Literal["hidden", "visible"]  # whether a delete is kept as a sibling of a concurrent put
    ack: Ack
    scope: Scope | None
    order: Literal["any", "home"]
    ttl: TTL  # of keys that are written without one
    history: str | timedelta  # how long edits are kept for `history` and `undo`, such as "30d", or "none"
    evict: Literal["none", "lru"]
    sync: str | timedelta  # "always", "never", or how often to flush to disk
    copies: int  # makes it a content table
    shards: ShardPolicy
    owned: str | timedelta  # makes it an owned table, whose keys outlast their node this long, or "forever"
    local: bool
    watch_previous: bool
    accept_old_writes: bool
    refuse_old_writes: bool


class ReadOptions(TypedDict, total=False):
    """Options for reads of strong tables."""

    read: Literal["majority", "local"]
    at_least: int  # the version to wait for


class WriteOptions(TypedDict, total=False):
    """Options for writes. The node refuses those that do not apply."""

    context: str  # replace what this read saw, and keep concurrent writes as siblings
    if_unchanged: str  # fail if the key has changed since the read with this context
    if_exists: bool  # fail unless the key exists (True) or is absent (False)
    ttl: TTL | None
    expires: str | datetime | None  # the expiry time, instead of ttl; a text is in RFC 3339
    content_type: str | None  # the media type to store with a value of a content table
    ack: Ack | None
    idempotency_key: IdempotencyKey  # a strong or three-way table applies writes with the same one once


class Pattern(ReadOptions, total=False):
    """Selects the keys of a watch."""

    key: Data  # a glob
    value: Value  # a glob or a partial JSON value
    json_key: str  # a partial JSON value


class Query(Pattern, total=False):
    """Selects the entries of a scan."""

    prefix: Data
    index: str  # the indexed field to which equal, from_ and to apply; to=False selects its nulls
    equal: str | float | bool
    from_: Data | Scalar  # the inclusive lower bound
    to: Data | Scalar  # the exclusive upper bound
    content: str  # a content hash
    deleted: bool  # include conflicts that were resolved to a delete
    reverse: bool
    keys_only: bool
    limit: int
    after: str | None  # the page cursor: `next` of the previous page


class Condition(TypedDict, total=False):
    """A test on one key."""

    table: Required[str]
    key: Required[Data]
    value: Value
    version: int | str
    exists: bool
    min: int
    max: int


class Step(TypedDict, total=False):
    """One operation of a transaction. A scan has a query, and all others have a key."""

    op: Required[Literal["get", "put", "del", "incr", "remove", "scan"]]
    table: Required[str]
    key: Data
    value: Value
    by: int
    ttl: TTL
    query: Query


Txn = TypedDict("Txn", {"if": Sequence[Condition], "then": Sequence[Step], "else": Sequence[Step]}, total=False)
