#!/usr/bin/env bash
# Prints the version of this commit's .deb and .rpm: NUMBER+TIME.COUNT.gHASH, and ".dirty" if something is not committed.
#
# NUMBER is the program's own. TIME and COUNT make the version rise with every commit, in the order of both dpkg and rpm. TIME is the
# latest commit time in the history, in UTC, so that a clock that is behind cannot lower it. COUNT is the number of commits, which orders
# those of the same second. It comes second because a shallow clone counts too few.
set -euo pipefail
cd "$(dirname "$0")/.."

number=$(sed -n 's/^const Number = "\(.*\)"$/\1/p' cli/internal/version/version.go)
time=$(TZ=UTC0 git log --format=%cd --date=format-local:%Y%m%d%H%M%S | sort | tail -n 1)
count=$(git rev-list --count HEAD)
hash=$(git rev-parse HEAD)
changes=$(git status --porcelain)
echo "${number:?is not in cli/internal/version/version.go}+$time.$count.g${hash:0:12}${changes:+.dirty}"
