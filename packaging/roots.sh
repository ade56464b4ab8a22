#!/usr/bin/env bash
# Writes the CA certificates that the image trusts into its build context. internal/dev/tools/roots/go.mod pins their version.
#
# Usage: packaging/roots.sh FOLDER     in the root of the repository
set -euo pipefail

GOOS='' GOARCH='' go run -C internal/dev/tools/roots . >"$1/ca-certificates.crt"
