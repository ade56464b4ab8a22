"""The clients of the scenario "documents" in split.sh, which edit a catalogue of 1 MiB and a to-do list.

    documents.py create ADDRESS
    documents.py edit ADDRESS NAME STOP_FILE     prints the number of each round once its edits are acknowledged
    documents.py check ADDRESS NAME=ROUNDS...    fails unless the node has exactly those edits

All clients change the same records, each in its own field, so no edit may be lost or reported as an overlap.
"""

import functools
import itertools
import json
import os
import sys
import time
from typing import Any, Callable

from kvnode import Client, Entry, Table

Document = dict[str, Any]
Edit = Callable[[Document, str, int], None]


def new_catalogue() -> Document:
    return {"items": [{"id": i, "name": f"article {i}", "text": "é" * 20 + f"{i:060}"} for i in range(7500)]}


def edit_catalogue(catalogue: Document, name: str, n: int) -> None:
    items = catalogue["items"]
    wanted = n * 997 % 7500
    next(item for item in items if item["id"] == wanted)[name] = n
    items.insert(n * 31 % 7500, {"id": f"{name}{n}"})


def new_list() -> Document:
    return {"items": [], "tags": []}


def edit_list(todo: Document, name: str, n: int) -> None:
    """Add a task and a tag, finish the previous task, and remove every other old one."""
    todo["items"] = [item for item in todo["items"] if n % 2 or item["id"] != f"{name}{n - 4}"]
    for item in todo["items"]:
        item["done"] = item["done"] or item["id"] == f"{name}{n - 1}"
    todo["items"].append({"id": f"{name}{n}", "done": False})
    todo["tags"].append(f"{name}{n}")


DOCUMENTS: dict[str, tuple[Callable[[], Document], Edit]] = {
    "catalogue": (new_catalogue, edit_catalogue), "list": (new_list, edit_list),
}


def edited(edit: Edit, name: str, n: int, entry: Entry) -> str:
    if entry.overlaps:
        sys.exit(f"{name} read overlaps at {entry.overlaps}")
    document = entry.json()
    edit(document, name, n)
    time.sleep(0.1)  # so that the others write between this read and its write
    # The clients do not encode alike.
    return json.dumps(document, ensure_ascii=name == "a", sort_keys=name == "b", separators=(",", ":"))


def keep_editing(table: Table, name: str, stop_file: str) -> None:
    for n in itertools.takewhile(lambda _: not os.path.exists(stop_file), itertools.count(1)):
        for key, (_, edit) in DOCUMENTS.items():
            table.modify(key, functools.partial(edited, edit, name, n))
        print(n, flush=True)


def contents(document: Document) -> set[tuple[str, str, int]]:
    """Return the elements of a document's arrays with their counts, whatever their order."""
    texts = sorted((field, json.dumps(item, sort_keys=True)) for field in document for item in document[field])
    return {(field, text, len(list(equal))) for (field, text), equal in itertools.groupby(texts)}


def check(table: Table, rounds: list[str]) -> None:
    for key, (new, edit) in DOCUMENTS.items():
        expected = new()
        for name, count in (pair.split("=") for pair in rounds):
            for n in range(1, int(count) + 1):
                edit(expected, name, n)
        entry = table.get(key)
        want, have = contents(expected), contents(entry.json())
        if have != want:
            sys.exit(f"{key} ({entry.state}) lacks {sorted(want - have)[:5]}, and has {sorted(have - want)[:5]}")


def main(command: str, address: str, *rest: str) -> None:
    table = Client([address]).table("documents")
    if command == "create":
        for key, (new, _) in DOCUMENTS.items():
            table.put(key, json.dumps(new(), ensure_ascii=False), ack="all")
    elif command == "edit":
        keep_editing(table, *rest)
    else:
        check(table, list(rest))


main(*sys.argv[1:])
