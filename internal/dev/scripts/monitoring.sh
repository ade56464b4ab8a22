#!/usr/bin/env bash
# Tests the alerting rules, and checks that every query of the dashboard parses. Needs promtool and jq.
set -euo pipefail
cd "$(dirname "$0")/../../../packaging/monitoring"

queries=$(mktemp)
trap 'rm "$queries"' EXIT
jq '{groups: [{name: "dashboard", rules: [.panels[] | .id as $id | .targets[]?
	| {record: "panel:\($id)\(.refId)", expr: (.expr | gsub("\\$__rate_interval"; "1m"))}]}]}' dashboard.json >"$queries"
promtool check rules alerts.yaml "$queries"
promtool test rules alerts_test.yaml
