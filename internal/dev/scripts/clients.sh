#!/usr/bin/env bash
# Type-checks, builds and installs the JavaScript and Python clients, and tests the installed packages against real nodes.
#
# Usage: internal/dev/scripts/clients.sh
# KVNODE names a binary to test; by default one is built. PYTHON (/usr/bin/python3) needs these Debian packages or their equivalents:
# mypy python3-build python3-pip python3-setuptools python3-wheel.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh

readonly PYTHON=${PYTHON:-/usr/bin/python3} ROOT=$PWD
need git node npm "$PYTHON"
make_work_dir
use_kvnode
readonly TSC=("$WORK/javascript/node_modules/.bin/tsc" --ignoreConfig --noEmit --module nodenext --target es2023 --skipDefaultLibCheck)
export PYTHONPATH=$WORK/site PYTHONDONTWRITEBYTECODE=1
export npm_config_audit=false npm_config_fund=false npm_config_update_notifier=false

# together FIRST SECOND: run two functions at the same time.
together() {
	local first second status=0
	"$1" &
	first=$!
	"$2" &
	second=$!
	wait "$first" || status=1
	wait "$second" && return "$status"
}

# example HEADING LANGUAGE FILE INTERPRETER [PAGE]: run a program of the manual, and compare its output with what the manual shows.
example() {
	local page=${5:-docs/guides/clients.md}
	blocks "$page" "$1" "$2" >"$3"
	timeout 60 "$4" "$3" | diff - <(blocks "$page" "$1" text) || fail "$1: the program in $page"
	ok "$1: the program in $page"
}

build_javascript() {
	cd "$WORK/javascript"
	check "JavaScript: install the tools" npm ci --prefer-offline --ignore-scripts
	cp -r test "$WORK/app"
	echo '{"type": "module"}' >"$WORK/app/package.json"
	install_as_documented JavaScript clients/javascript/README.md "$WORK/app" npm_config_offline=true
	check "JavaScript: the declarations catch mistakes" "${TSC[@]}" --strict "$WORK/app/types.test.ts"
	# Up to here, the package has had to do without its optional peers.
	cp -r node_modules/{yjs,y-protocols,lib0} "$WORK/app/node_modules"
	check "JavaScript: the declarations for Yjs" "${TSC[@]}" --strict --skipLibCheck "$WORK/app/yjs-types.test.ts"
	ln -s "$PWD"/node_modules/{react,react-dom,happy-dom} "$WORK/app/node_modules"
	check "JavaScript: the declarations for React" "${TSC[@]}" --strict "$WORK/app/react-types.test.ts"
	check_sdk_types
}

# install_as_documented CLIENT PAGE FOLDER ENV...: run the page's command in a folder that has the packages.
install_as_documented() {
	cp "$WORK"/dist/* "$3"
	check "$1: install" env -C "$3" "${@:4}" sh -ec "$(blocks "$ROOT/$2" Install)"
}

# Checks the handler SDK's declarations against new projects, the README and an example.
check_sdk_types() {
	local sdk=$ROOT/plugins/sdk/javascript heading
	mkdir "$WORK/sdk"
	cd "$WORK/sdk"
	echo '{"type": "module"}' >package.json
	check "JavaScript SDK: create a handler" "$KVNODE" plugin new merge --lang javascript
	check "JavaScript SDK: create a function" "$KVNODE" plugin new stock --lang javascript --kind function
	check "JavaScript SDK: strict types" "${TSC[@]}" --strict --checkJs merge/merge.js stock/stock.js "$sdk/types.test.ts"
	check "JavaScript SDK: create rules" "$KVNODE" plugin new tasks --lang javascript --rules
	check "JavaScript SDK: create rules in TypeScript" "$KVNODE" plugin new typed --lang typescript --rules
	cp "$ROOT/testdata/shop/typescript/shop.ts" typed
	blocks "$sdk/README.md" "Rules of your own" ts >typed/readme.ts
	blocks "$ROOT/docs/guides/rules.md" "Your own rules" ts >typed/manual.ts
	check "JavaScript SDK: types of rules" "${TSC[@]}" --strict --checkJs tasks/tasks.js typed/*.ts
	for heading in "Plugins in JavaScript and TypeScript" "Configuration and overlaps" Functions; do
		blocks "$sdk/README.md" "$heading" js >"${heading%% *}.js"
	done
	cp "$ROOT/plugins/examples/profile/profile.js" .
	sed -i -E "s|^(export .*)?function \w+\(c\)|/** @param {import('$sdk/kvnode.js').Conflict} c */ &|" ./*.js
	sed -i 's/\.Conflict}/.Call}/' Functions.js
	check "JavaScript SDK: types of the examples" "${TSC[@]}" --strict false --checkJs ./*.js
}

build_python() {
	cd "$WORK"
	# Debian 12 has mypy 1.0, which needs a flag for Unpack.
	check "Python: check types" "$PYTHON" -m mypy --strict --enable-incomplete-feature=Unpack \
		python/src python/generate.py python/tests/typing_check.py
	check "Python: the blocking client is up to date" "$PYTHON" python/generate.py --check
	install_as_documented Python clients/python/README.md "$WORK" PATH="$(dirname "$PYTHON"):$PATH" PIP_NO_INDEX=1 PIP_TARGET=site
	check "Python: the package is marked as typed" test -f site/kvnode/py.typed
}

# scenarios CLIENT ENV...: run the shared scenarios. Each file has its own time limit.
scenarios() {
	local file
	for file in clients/scenarios/test_*.py; do
		check "$1: ${file##*/}" env "${@:2}" "$PYTHON" -m unittest discover -v -s clients/scenarios -p "${file##*/}"
	done
}

test_javascript() {
	example JavaScript js "$WORK/app/example.js" node
	scenarios JavaScript BRIDGE="$WORK/app/bridge.js"
	example Use js "$WORK/app/readme.js" node clients/javascript/README.md
	local file
	for file in "$WORK"/app/*.test.js; do check "JavaScript: ${file##*/}" node --expose-gc "$file"; done
}

test_python() {
	local heading
	for heading in Python "Save a person's edit" Locks; do example "$heading" python "$WORK/example.py" "$PYTHON"; done
	for heading in asyncio "Store and repeat a save" "List and undo edits" "Elect a leader" "Resolve conflicts" "Manage a table"; do
		example "$heading" python "$WORK/example.py" "$PYTHON" clients/python/README.md
	done
	scenarios Python -u BRIDGE -u ASYNCIO
	check "Python: its own tests" "$PYTHON" -m unittest discover -v clients/python/tests
}

test_asyncio() {
	scenarios "Python with asyncio" -u BRIDGE ASYNCIO=1
}

test_both_python_clients() {
	together test_python test_asyncio
}

mkdir "$WORK/dist"
for client in javascript python; do packaging/clients.sh "$WORK/dist" "$client"; done
tar -c -C clients --exclude node_modules --exclude types --exclude '*.tgz' . | tar -x -C "$WORK"
together build_javascript build_python

start_node a --ready-wait 10ms --data "$WORK/data"
await 60 "a node starts" has_started a
export KVNODE_ADDR=${HTTP[a]}
together test_javascript test_both_python_clients
