"""Prints orders for the handlers in testdata/orders, each in the encoding that its handler writes.

Usage: documents.py HANDLER fixtures BYTES...   fixtures with an order of each size
       documents.py HANDLER files BYTES FOLDER  write the files base, shipped, cancelled and merged
"""

import base64
import bisect
import json
import sys
from pathlib import Path

PRODUCTS = ["Oak shelf 80 cm", "Desk lamp", "Linen curtain in grey", "Box of 200 wood screws", "Door mat"]


def line(number, quantity=2):
    name = PRODUCTS[number % len(PRODUCTS)]
    return {"sku": f"SKU-{number:05}", "name": name, "quantity": quantity, "price": 199 + number * 37 % 9000}


def order(status, note, lines):
    return {"status": status, "note": note, "lines": lines, "total": sum(x["price"] * x["quantity"] for x in lines)}


def conflict(count):
    """The warehouse ships an order and removes a line. The shop then cancels it and adds one. Both raise a quantity."""
    rest = [line(number) for number in range(2, count)]
    return {
        "base": order("paid", "Ring twice", [line(0), line(1), *rest]),
        "shipped": order("shipped", "Ring twice", [line(0, 3), *rest]),
        "cancelled": order("cancelled", "Call first", [line(0, 4), line(1), *rest, line(count)]),
        "merged": order("shipped", "Call first", [line(0, 5), *rest, line(count)]),
    }


def as_json(document):
    return json.dumps(document, separators=(",", ":")).encode()


def as_decimal_json(document):
    def decimal(cents):
        return f"{cents // 100}.{cents % 100:02}"

    lines = [{**x, "price": decimal(x["price"])} for x in document["lines"]]
    return as_json({**document, "lines": lines, "total": decimal(document["total"])})


def as_yaml(document):
    lines = "".join("\n    - " + "\n      ".join(f"{k}: {v}" for k, v in x.items()) for x in document["lines"])
    return "status: {status}\nnote: {note}\nlines:{}\ntotal: {total}\n".format(lines, **document).encode()


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def protobuf_field(number, value):
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    if isinstance(value, list):
        return b"".join(protobuf_field(number, element) for element in value)
    content = value.encode() if isinstance(value, str) else as_protobuf(value)
    return varint(number << 3 | 2) + varint(len(content)) + content


def as_protobuf(message):
    return b"".join(protobuf_field(number, value) for number, value in enumerate(message.values(), 1))


ENCODINGS = {
    "go-json": as_json, "go-protobuf": as_protobuf, "go-yaml": as_yaml, "rust": as_json, "typescript": as_decimal_json,
}


def largest_conflict(encode, size):
    """Returns the encoded conflict with the most lines in which no order exceeds the size."""
    count = bisect.bisect(range(size // 20), size, key=lambda count: len(encode(conflict(count)["cancelled"]))) - 1
    return {name: encode(document) for name, document in conflict(count).items()}


def fixture(encode, size):
    values = {
        name: {"value": {"base64": base64.b64encode(value).decode()} if encode is as_protobuf else value.decode()}
        for name, value in largest_conflict(encode, size).items()
    }
    return {
        "name": f"shipped and cancelled, {size} bytes", "key": "order", "base": values["base"],
        "versions": [values["shipped"], values["cancelled"]], "want": {"verdict": "set", **values["merged"]},
    }


def main(handler, command, *args):
    if command == "fixtures":
        print(json.dumps([fixture(ENCODINGS[handler], int(size)) for size in args], indent=2))
        return
    size, folder = args
    Path(folder).mkdir(parents=True)
    for name, value in largest_conflict(ENCODINGS[handler], int(size)).items():
        Path(folder, name).write_bytes(value)


if __name__ == "__main__":
    main(*sys.argv[1:])
