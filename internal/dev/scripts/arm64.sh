#!/usr/bin/env bash
# Runs example and generated handlers as compiled for this machine and, in an emulator, as compiled for arm64: verdicts, traps and fuel have to be equal.
# Needs qemu-aarch64-static (Debian: qemu-user-static).
set -euo pipefail
cd "$(dirname "$0")/../../.."

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
go run ./internal/dev/plugintest/outcomes/print >"$work/here"
GOARCH=arm64 CGO_ENABLED=0 go build -o "$work/print" ./internal/dev/plugintest/outcomes/print
qemu-aarch64-static "$work/print" >"$work/arm64"
diff "$work/here" "$work/arm64"
echo "$(wc -l <"$work/here") calls have the same outcome on $(go env GOARCH) and arm64"
