#!/usr/bin/env bash
# Builds earlier releases from this clone's history into the user's cache, unless it has them. The upgrade tests find
# them there. Usage: hack/build-releases.sh COMMIT...
set -euo pipefail
dir=${XDG_CACHE_HOME:-$HOME/.cache}/mainstay/releases
sources=$(mktemp -d)
trap 'rm -rf "$sources"' EXIT
for commit; do
	[ ! -x "$dir/$commit" ] || continue
	if ! git cat-file -e "$commit" 2>/dev/null; then
		echo "error: this clone lacks the release $commit: run 'git fetch --unshallow'" >&2
		exit 1
	fi
	echo "building the release $commit into $dir" >&2
	git archive --prefix "$commit/" "$commit" | tar -x -C "$sources"
	CGO_ENABLED=0 go -C "$sources/$commit" build -trimpath -ldflags '-s -w' -o "$dir/$commit.new" ./cmd/mainstay
	mv "$dir/$commit.new" "$dir/$commit"
done
