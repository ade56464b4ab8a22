"""Carries out the edits of edits.sh and saves.sh with the Python client: one for each line of input."""

import json
import sys
from typing import Any

from kvnode import Client, Entry, KvnodeError, OutcomeUnknownError, UnconfirmedSaveError


class Behind(Exception):
    """The read does not show the field's previous step."""


def apply(edit: dict[str, Any], entry: Entry) -> str:
    if not edit["field"]:
        return str((entry.json() or 0) + edit["add"])
    document = entry.json() or {}
    if document.pop(edit["field"], 0) != edit["from"]:
        raise Behind
    if edit["to"]:
        document[edit["field"]] = edit["to"]
    return json.dumps(document)


def modify(client: Client, edit: dict[str, Any]) -> dict[str, Any]:
    try:
        client.table(edit["table"]).modify(edit["key"], lambda entry: apply(edit, entry), ack=edit["ack"])
    except Behind:
        return {"outcome": "skipped"}
    except OutcomeUnknownError as error:
        return {"outcome": "unknown", "code": error.code}
    except KvnodeError as error:
        return {"outcome": "refused", "code": error.code, "state": error.details.get("state")}
    return {"outcome": "acknowledged", "node": client.address}


def read_or_save(client: Client, edit: dict[str, Any]) -> dict[str, Any]:
    table = client.table(edit["table"])
    try:
        if edit["action"] == "read":
            entry = table.get(edit["key"])
        else:
            key = edit["idempotency_key"] or None
            entry = table.save(json.loads(edit["entry"]), edit["value"], ack=edit["ack"], idempotency_key=key)
    except UnconfirmedSaveError as error:
        failure = {"code": error.code, "message": str(error)}
        return {"outcome": "unknown", "idempotency_key": error.idempotency_key, **failure}
    except KvnodeError as error:
        return {"outcome": "refused", "code": error.code, "message": str(error)}
    value = (entry.value or b"").decode()
    return {"outcome": "acknowledged", "entry": json.dumps(entry.raw), "value": value, "state": entry.state}


def main() -> None:
    print("Python", flush=True)
    clients: dict[tuple[str, ...], Client] = {}
    for line in sys.stdin:
        edit = json.loads(line)
        nodes = tuple(edit["nodes"])
        client = clients.pop(nodes, None) or Client(edit["nodes"])
        carry_out = read_or_save if edit["action"] else modify
        print(json.dumps(carry_out(client, edit)), flush=True)
        if client.address.endswith(nodes[0]):
            clients[nodes] = client
        else:  # it has failed over, and would stay at that node
            client.close()


main()
