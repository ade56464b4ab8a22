#!/usr/bin/env bash
# Checks the files that the Go linters do not read. New files count as soon as they exist, unless git ignores them.
#
# Usage: .ci/lint.sh sizes|shell|python|javascript|guests
set -euo pipefail
cd "$(dirname "$0")/.."

# Every clone carries every version of a file, even after it has been deleted. Only these may exceed the limit.
readonly MAX_BYTES=1000000
readonly LARGE_FILES=(plugins/examples/cart/cart.wasm.gz plugins/examples/document/document.wasm.gz)

# files [PATHSPEC...]: print the matching files, each followed by a zero byte.
files() {
	local file
	git ls-files -z --cached --others --exclude-standard -- "$@" | while IFS= read -r -d '' file; do
		[[ ! -f $file ]] || printf '%s\0' "$file"
	done
}

lint_sizes() {
	local large
	large=$(files . "${LARGE_FILES[@]/#/:!}" | LC_ALL=C xargs -0 wc -c | awk -v max="$MAX_BYTES" '$1 > max && $2 != "total"')
	[[ -n $large ]] || return 0
	printf 'larger than %d bytes, and not among the LARGE_FILES of .ci/lint.sh:\n%s\n' "$MAX_BYTES" "$large" >&2
	return 1
}

lint_shell() {
	files '*.sh' '*.bash' .ci/run | xargs -0 shellcheck --external-sources --check-sourced --source-path=SCRIPTDIR
}

lint_python() {
	local python=${PYTHON:-/usr/bin/python3}
	files '*.py' | xargs -0 "$python" -m flake8 --config clients/.flake8
	# Debian 12 has mypy 1.0, which needs a flag for Unpack.
	"$python" -m mypy --strict --enable-incomplete-feature=Unpack clients/python/src internal/dev/scripts/split/documents.py
}

lint_javascript() {
	local project projects=(internal/dev/bench/crdt clients/javascript internal/server/console internal/dev/scripts/redis-clients/javascript)
	node clients/javascript/pack-handlers.js # the client imports what it generates
	for project in "${projects[@]}"; do
		(
			echo "$project"
			cd "$project"
			[[ node_modules/.package-lock.json -nt package-lock.json ]] || npm ci --prefer-offline --ignore-scripts --no-audit --no-fund
			node_modules/.bin/eslint --max-warnings 0 .
			[[ ! -f tsconfig.json ]] || node_modules/.bin/tsc
		)
	done
	clients/javascript/node_modules/.bin/tsc -p clients/javascript/examples
	# All other files follow the client's rules. InternalError belongs to QuickJS, which runs the plugins.
	files '*.js' '*.mjs' "${projects[@]/#/:!}" |
		xargs -0 clients/javascript/node_modules/.bin/eslint --max-warnings 0 --config clients/javascript/eslint.config.js --global InternalError
	files '*.js' '*.mjs' ':!internal/server/console' | xargs -0 python3 .ci/limits.py
	(
		cd plugins/examples/yjs
		[[ node_modules/.package-lock.json -nt package-lock.json ]] || npm ci --prefer-offline --ignore-scripts --no-audit --no-fund
		../../../clients/javascript/node_modules/.bin/tsc --noEmit --allowJs --noImplicitAny --module nodenext --target es2022 --skipLibCheck handler.js
	)
}

lint_guests() {
	local file narrow='--style={BasedOnStyle: InheritParentConfig, ColumnLimit: 120}'
	local advice="wrap lines with: clang-format -i '$narrow' FILE"
	files '*'.{c,h,cpp,hpp} | xargs -0 python3 .ci/limits.py || { echo "$advice" >&2 && return 1; }
	# The older files are wrapped at the 150 columns of plugins/.clang-format.
	files plugins/'*'.{c,h,cpp,hpp} | while IFS= read -r -d '' file; do
		clang-format --dry-run --Werror "$file" 2>/dev/null || clang-format --dry-run --Werror "$narrow" "$file"
	done
	files '*.rs' | xargs -0 rustfmt --check
	plugins/sdk/zig/zig.sh >/dev/null 2>&1 || internal/dev/scripts/toolchains.sh zig
	files '*.zig' | xargs -0 "$(plugins/sdk/zig/zig.sh)" fmt --check
}

if (($# != 1)) || ! declare -F "lint_$1" >/dev/null; then
	echo "usage: .ci/lint.sh sizes|shell|python|javascript|guests" >&2
	exit 2
fi
"lint_$1"
