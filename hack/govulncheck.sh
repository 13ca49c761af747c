#!/usr/bin/env bash
# Runs govulncheck, and fails for each vulnerability that hack/vulnerabilities.txt does not list.
# Usage: hack/govulncheck.sh ARGUMENT...
set -euo pipefail
cd "$(dirname "$0")/.."
status=0
report=$("${GO:-go}" tool -modfile=hack/tools/go.mod govulncheck "$@") || status=$?
echo "$report"
found=$(sed -n 's/^Vulnerability #[0-9]*: //p' <<<"$report")
# Status 3 means that it has found something.
if [ "$status" != 3 ] || [ -z "$found" ]; then exit "$status"; fi
if unreviewed=$(grep -vxFf <(grep -o '^GO-[0-9-]*' hack/vulnerabilities.txt) <<<"$found"); then
	printf 'error: update the module, or say in hack/vulnerabilities.txt why it does no harm:\n%s\n' "$unreviewed" >&2
	exit 1
fi
echo "All of these are listed in hack/vulnerabilities.txt."
