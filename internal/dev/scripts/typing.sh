#!/usr/bin/env bash
# Replays the editing traces in a folder through two nodes: typing.sh FOLDER
set -euo pipefail
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh
[[ $# -eq 1 ]] || fail "usage: typing.sh FOLDER"
make_work_dir
use_kvnode

start_node a
await 60 "a has started" has_started a
start_node b --join "${ROUTE[a]}"
await 60 "b has started" has_started b
check "b has joined" "$KVNODE" --addr "${HTTP[b]}" cluster health --wait 1m
for rule in lines text prose; do
	check "create the table $rule" "$KVNODE" --addr "${HTTP[a]}" table create "$rule" --handler text-merge --handler-config "{\"\":\"$rule\"}"
done
go test -count=1 -v -timeout 30m -run RealTyping ./internal/dev/test/documenttest -traces "$1" -nodes "http://${HTTP[a]},http://${HTTP[b]}"
