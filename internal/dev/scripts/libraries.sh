#!/usr/bin/env bash
# Builds a plugin with the most used libraries for validation, dates, money and IDs, in each language of testdata/libraries.
# Every line of its cases.txt must give the same answer in the language's unit test, in the module and on a node, within
# the limits of a new project.
#
# Usage: internal/dev/scripts/libraries.sh [LANGUAGE...]     the step "libraries" in .ci/steps.yaml installs the tools
# KVNODE names a binary to test; by default one is built. KEEP=1 leaves the projects behind. The node takes PORT (24100) and the next one.
set -euo pipefail
cd "$(dirname "$0")/../../.."

source internal/dev/scripts/lib.sh
source internal/dev/scripts/orders/projects.sh

# fixtures LANGUAGE: print a write for each case, and the conflicts that the language has besides.
fixtures() {
	local conflicts=testdata/libraries/$1/conflicts.json
	[[ -e $conflicts ]] || conflicts=/dev/null
	jq --raw-input --null-input --slurpfile conflicts "$conflicts" '$conflicts + [inputs | split(" | ") | {
		name: "\(.[0]): \(.[1])", key: .[0], write: {after: {json: {input: .[1], want: .[2]}}}, want: {verdict: "accept"}
	}]' "testdata/libraries/$1/cases.txt"
}

test_typescript() {
	in_project typescript xargs -a dependencies.txt npm install --ignore-scripts --no-audit --no-fund
	in_project typescript node compile-schema.mjs
	in_project typescript env TZ=Asia/Tokyo node --test
}

test_go() {
	in_project go xargs -a dependencies.txt go get
	in_project go go mod tidy
	in_project go go test .
}

test_rust() {
	use_debian_crates
	sed -i "/^\[dependencies\]/r $WORK/rust/dependencies.txt" "$WORK/rust/Cargo.toml"
	in_project rust cargo test
}

# test_node LANGUAGE: write each case to a table with the plugin. A wrong answer must be refused.
test_node() {
	local key value
	in_project . kv n1 table create "$1" --documents
	in_project "$1" kv n1 plugin install --activate "$1"
	while IFS=$'\t' read -r key value; do
		in_project . kv n1 put "$1" "$key" "$value"
	done < <(jq --raw-output '.[] | select(.write) | "\(.key)\t\(.write.after.json)"' "$WORK/$1/fixtures.json")
	value=$(jq --compact-output 'last.write.after.json | .want = "wrong"' "$WORK/$1/fixtures.json")
	key=$(jq --raw-output last.key "$WORK/$1/fixtures.json")
	[[ $(kv n1 put "$1" "$key" "$value" 2>&1) == *"got "* ]] || fail "$1: the node has not refused a wrong answer"
	ok "$1: so it does on a node"
}

(($# > 0)) || set -- typescript go rust
need jq node
make_work_dir
use_kvnode
assign_ports "${PORT:-24100}" n1
start_node n1 --data "$WORK/n1"
await 60 "the node starts" has_started n1
for language; do
	in_project . "$KVNODE" plugin new libraries "$language" --lang "$language" --rules
	cp -r "testdata/libraries/$language/." "$WORK/$language"
	fixtures "$language" >"$WORK/$language/fixtures.json"
	"test_$language"
	ok "$language: the unit test passes"
	in_project "$language" "$KVNODE" plugin build
	in_project "$language" "$KVNODE" plugin test
	ok "$language: the module of $(($(wc -c <"$WORK/$language/libraries.wasm") / 1000)) kB gives the same answers"
	test_node "$language"
	[[ $language != go ]] || check "go: so it does in the host for browsers" node "$WORK/go/browser.mjs" "$PWD/clients/javascript"
done
