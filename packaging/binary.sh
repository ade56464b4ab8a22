#!/usr/bin/env bash
# Builds the static binary of a release, for GOOS and GOARCH.
#
# Usage: packaging/binary.sh FILE [GO_FLAG...]     in the root of the repository
set -euo pipefail

# Releases are built without profile-guided optimisation. A profile of mixed work saved 3% of the servers' CPU
# time in the median of five workloads, and 7% at best, which does not pay for keeping a profile current.
# The linker leaves out DWARF, so the compiler need not write it.
CGO_ENABLED=0 go build -trimpath -gcflags=all=-dwarf=false -ldflags '-s -w' "${@:2}" -o "$1" ./cmd/kvnode
