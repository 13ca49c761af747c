#!/usr/bin/env bash
# Builds earlier releases from this clone's history, unless DIR has them. Usage: hack/build-releases.sh DIR COMMIT...
set -euo pipefail
dir=$(realpath -m "${1:?usage: hack/build-releases.sh DIR COMMIT...}")
shift
sources=$(mktemp -d)
trap 'rm -rf "$sources"' EXIT
for commit; do
	[ ! -x "$dir/$commit" ] || continue
	echo "building $commit" >&2
	git archive --prefix "$commit/" "$commit" | tar -x -C "$sources"
	go -C "$sources/$commit" build -o "$dir/$commit" ./cmd/mainstay
done
