# shellcheck shell=bash
# Creates the projects of the handlers in testdata/orders and testdata/shop as a reader of the guide would.

# shellcheck disable=SC2034 # for the scripts
readonly HANDLERS=(go-json go-yaml go-protobuf rust typescript)

documents() { python3 internal/dev/scripts/orders/documents.py "$@"; }

# in_project NAME COMMAND...: run a command in the project's folder, and show its output only if it fails.
in_project() {
	local output
	output=$(cd "$WORK/$1" && "${@:2}" 2>&1 </dev/null) || fail "$1: ${*:2}"$'\n'"$output"
}

# add_library HANDLER LIBRARY: run the guide's command for a library.
add_library() {
	local command
	command=$(sed -n "s/^| [A-Za-z]* | $2 | \`\(.*\)\` |\$/\1/p" docs/guides/handlers.md)
	[[ -n $command ]] || fail "the guide does not say how to add $2"
	in_project "$1" sh -ec "$command"
}

# use_debian_crates: let cargo take crates from Debian's packages, whose versions suit Debian's rustc.
use_debian_crates() {
	mkdir -p "$WORK/.cargo"
	cat >"$WORK/.cargo/config.toml" <<-END
		source.crates-io.replace-with = "debian"
		source.debian.directory = "/usr/share/cargo/registry"
	END
}

# build_shop LANGUAGE: build WORK/LANGUAGE/shop.wasm.
build_shop() {
	in_project . "$KVNODE" plugin new shop "$1" --lang "$1" --rules
	cp -r "testdata/shop/$1/." testdata/shop/fixtures.json "$WORK/$1"
	in_project "$1" "$KVNODE" plugin build
}

# build_project HANDLER: create WORK/HANDLER with one small fixture, and build orders.wasm there.
build_project() {
	local handler=$1 language=${1%-*} folder=$WORK/$1
	in_project . "$KVNODE" plugin new orders "$handler" --lang "$language"
	rm -f "$folder"/{main_test.go,orders.test.mjs}
	cp -r "testdata/orders/$handler/." "$folder"
	[[ $language != go ]] || cp testdata/orders/go/main.go "$folder"
	documents "$handler" fixtures 400 >"$folder/fixtures.json"
	case $handler in
	go-yaml) add_library "$handler" YAML ;;
	go-protobuf) add_library "$handler" protobuf ;;
	rust) use_debian_crates && add_library "$handler" serde ;;
	typescript) add_library "$handler" decimal.js ;;
	esac
	in_project "$handler" "$KVNODE" plugin build
}
