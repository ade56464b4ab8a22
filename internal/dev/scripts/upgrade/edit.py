"""Adds 1 to the member n of a document again and again, from several threads, while the nodes restart.

Usage: edit.py ADDRESS_FILE TABLE KEY STOP_FILE

PYTHONPATH must have the release's client. Once STOP_FILE exists, the program prints how many edits were acknowledged,
and how many have an unknown outcome. It fails if an edit is refused for any reason but a restart or a lost race.
"""

import json
import random
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from kvnode import Client, ConflictError, Entry, OutcomeUnknownError, Table, UnavailableError

METHODS = ["modify", "modify", "update"]


def increment(entry: Entry) -> str:
    return json.dumps({"n": entry.json()["n"] + 1})


def edit(table: Table, key: str, method: str) -> str:
    """Return the outcome of one edit."""
    try:
        if method == "update":
            table.update(key, increment, attempts=3)
        else:
            table.modify(key, increment)
    except OutcomeUnknownError:
        return "unknown"
    except UnavailableError:
        return "refused"
    except ConflictError as error:
        # An update is conditional, so it can lose the race with the other editors.
        if method != "update" or error.code != "conflict":
            raise
        return "refused"
    return "acknowledged"


def main(address_file: str, table: str, key: str, stop_file: str) -> None:
    def edit_until_stopped(method: str) -> Counter[str]:
        outcomes: Counter[str] = Counter()
        while not Path(stop_file).exists():
            addresses = [line.split()[0] for line in Path(address_file).read_text().splitlines()]
            with Client(random.sample(addresses, len(addresses)), timeout=30) as client:
                outcomes[edit(client.table(table), key, method)] += 1
            time.sleep(0.2)
        return outcomes

    with ThreadPoolExecutor(len(METHODS)) as pool:
        by_thread = list(pool.map(edit_until_stopped, METHODS))
    if not all(outcomes["acknowledged"] for outcomes in by_thread):
        sys.exit(f"a thread has no acknowledged edit: {by_thread}")
    print(*(sum(outcomes[name] for outcomes in by_thread) for name in ("acknowledged", "unknown")))


if __name__ == "__main__":
    main(*sys.argv[1:])
