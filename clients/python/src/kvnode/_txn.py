"""Encodes transactions on strong tables, and decodes their results."""

import uuid
from collections.abc import Mapping
from datetime import timedelta
from typing import Any

from ._encoding import IdempotencyKey, to_base64, value_bytes
from ._request import VALUE_ONCE, Request, check_filters, check_limit, write_request
from ._results import TxnResult, decode_page
from ._times import format_duration


def txn_request(txn: Mapping[str, Any], idempotency_key: IdempotencyKey | None) -> Request:
    body = encode_txn(txn)
    read_only = all(step.get("op") in ("get", "scan") for step in body.get("then", []) + body.get("else", []))
    if idempotency_key is None and not read_only:
        idempotency_key = uuid.uuid4().hex
    request = write_request("POST", "/v1/txn", {"idempotency_key": idempotency_key}).with_json(body)
    request.headers.update(VALUE_ONCE)
    request.read_only = read_only
    request.is_idempotent = True
    return request


def encode_txn(txn: Mapping[str, Any]) -> dict[str, list[dict[str, Any]]]:
    return {name: [_encode(item) for item in items] for name, items in txn.items()}


def decode_txn_result(raw: dict[str, Any]) -> TxnResult:
    pages = [decode_page(page) for page in raw.get("pages", [])]
    return TxnResult(raw["succeeded"], int(raw["version"]), decode_page(raw).entries, pages)


def _encode(item: Mapping[str, Any]) -> dict[str, Any]:
    """Encode a condition, a step or a query."""
    check_limit(item.get("limit"))
    fields = {name.removesuffix("_"): value for name, value in item.items()}
    if "value" in fields:
        fields["value"] = value_bytes(fields["value"])
    binary = {"key", "value", "prefix"} | (set() if fields.get("index") else {"from", "to"})
    for name in binary.intersection(fields):
        fields[f"{name}_base64"] = to_base64(fields.pop(name))
    if "query" in fields:
        check_filters(fields["query"])
        fields["query"] = _encode(fields["query"])
    if isinstance(fields.get("ttl"), (int, timedelta)):
        fields["ttl"] = format_duration(fields["ttl"])
    return fields
