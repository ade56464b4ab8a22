# Builds the two programs of an upgrade test.
# shellcheck shell=bash

# build COMMIT: put the release's files into WORK/source, and the programs into WORK/released and WORK/today.
build() {
	readonly RELEASED=$1
	git cat-file -e "$RELEASED^{commit}" 2>/dev/null || fail "commit $RELEASED is not in this clone: 'git fetch --unshallow' brings the history"
	mkdir "$WORK/source"
	git archive "$RELEASED" | tar -x -C "$WORK/source"
	# The changelog of a commit from before the first release names no version.
	RELEASED_VERSION=$(grep -m 1 -oP '^## \K[0-9.]+' "$WORK/source/CHANGELOG.md") || RELEASED_VERSION=0
	# Without -trimpath the temporary directory would be part of the build cache's keys.
	(cd "$WORK/source" && build_kvnode "$WORK/released" -trimpath)
	use_kvnode
	ln -s "$KVNODE" "$WORK/today"
	ok "$RELEASED and today's kvnode are built"
}

# since VERSION COMMAND...: run the command, unless the release is older than that version.
since() {
	if printf '%s\n' "$1" "$RELEASED_VERSION" | sort --version-sort --check=quiet; then "${@:2}"; fi
}
