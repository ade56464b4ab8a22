# shellcheck shell=bash
# Builds, tests and checks the projects of `plugin new --rules`, and the shop's plugins in testdata/shop.

build_test_check() {
	local verb
	for verb in build test check; do in_project "$1" "$KVNODE" plugin "$verb"; done
}

# check_rules LANGUAGE TEST_COMMAND...
check_rules() {
	local language=$1 project=rules-$1
	echo "==> rules in $language"
	in_project . "$KVNODE" plugin new shop "$project" --lang "$language" --rules
	in_project "$project" "${@:2}"
	build_test_check "$project"
	[[ $language != javascript ]] || return 0 # the shop in TypeScript uses the same SDK
	cp -r "testdata/shop/$language/." testdata/shop/fixtures.json "$WORK/$project"
	build_test_check "$project"
	check "the JavaScript client merges with it as a node does" node internal/dev/scripts/orders/browser.mjs "$WORK/$project/shop.wasm"
}

check_all_rules() {
	(($(wc -l <testdata/shop/typescript/shop.ts) <= 25)) || fail "the shop in TypeScript has more than 25 lines"
	use_debian_crates
	check_rules typescript node --test
	check_rules javascript node --test
	check_rules go go test .
	check_rules rust cargo test
}
