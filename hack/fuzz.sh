#!/usr/bin/env bash
# Runs every fuzz target for a while, also after one has failed. It ends with a command that repeats each failure.
# Usage: hack/fuzz.sh 60s
set -euo pipefail
cd "$(dirname "$0")/.."
duration=${1:?usage: hack/fuzz.sh DURATION}
log=$(mktemp)
trap 'rm -f "$log"' EXIT
trap 'exit 130' INT # go test takes an interrupt for the end of one target

failures=()
while IFS=: read -r -u 3 file declaration; do
	package=./$(dirname "$file") target=${declaration#func }
	echo "== $target in $package for $duration"
	if ! go test -tags integration -run '^$' -fuzz "^$target\$" -fuzztime "$duration" "$package" 2>&1 | tee "$log"; then
		# Go names the file in which it has saved the input. There is none if a seed or the build has failed.
		input=$(sed -n "s|^ *go test -run=$target/|/|p" "$log")
		failures+=("go test -tags integration -run '^$target\$$input' $package")
	fi
done 3< <(git grep -o '^func Fuzz[A-Za-z0-9_]*' -- '*_test.go')

if ((${#failures[@]} > 0)); then
	echo "== Some targets have failed. To repeat the failures:"
	printf '%s\n' "${failures[@]}"
	exit 1
fi
