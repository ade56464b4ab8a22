#!/usr/bin/env bash
# Builds the static binary of a release, for GOOS and GOARCH.
#
# Usage: packaging/binary.sh FILE [GO_FLAG...]     in the root of the repository
set -euo pipefail

# Releases are built without profile-guided optimisation. A profile of mixed work saved 3% of the servers' CPU
# time in the median of five workloads, and 7% at best, which does not pay for keeping a profile current.
CGO_ENABLED=0 go build -trimpath -ldflags '-s -w' "${@:2}" -o "$1" ./cmd/kvnode
