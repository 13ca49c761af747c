#!/usr/bin/env bash
# Measures what a newcomer waits for: `make build` and `make test` with an empty build cache. Modules are downloaded
# beforehand. It prints each commit's time, and its ratio to the first. Usage: hack/bench-cold.sh COMMIT...
set -euo pipefail
cd "$(dirname "$0")/.."
[ $# -gt 0 ] || { echo "usage: hack/bench-cold.sh COMMIT..." >&2; exit 2; }
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export GOCACHE=$work/cache

seconds_of() { # TARGET
	local start=$SECONDS
	make -C "$work/clone" "$1" >&2 || exit
	echo $((SECONDS - start))
}

first=
for commit; do
	rm -rf "$work/clone" "$GOCACHE"
	git clone --quiet --no-checkout . "$work/clone"
	git -C "$work/clone" checkout --quiet "$(git rev-parse "$commit")"
	go -C "$work/clone" mod download
	go -C "$work/clone" mod download -modfile hack/tools/go.mod
	build=$(seconds_of build)
	tests=$(seconds_of test)
	total=$((build + tests))
	first=${first:-$total}
	echo "$commit: build $build s, test $tests s, $((100 * total / first)) % of the first"
done
