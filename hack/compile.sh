#!/usr/bin/env bash
# Compiles the packages that the binary imports into Go's cache, and shows the progress, which Go itself does not.
# It leaves a few packages to the build that follows.
set -euo pipefail
cd "$(dirname "$0")/.."
go=${GO:-go}
stale=$("$go" list -deps -f '{{if and .Stale .DepOnly}}{{.ImportPath}}{{end}}' ./cmd/mainstay)
total=$(wc -w <<<"$stale")
[ "$total" -ge 100 ] || exit 0

# A terminal gets one line that changes. A log gets a line for each tenth.
step=$((total / 10)) end='\n'
if [ -t 2 ]; then step=1 end='\r'; fi
echo "Compiling $total packages. On two cores, that takes about a minute for each 500." >&2
count=0
# shellcheck disable=SC2086
"$go" build -v $stale 2>&1 | while IFS= read -r line; do
	case $line in
	*[[:space:]]*) echo "$line" ;; # a message, not a package
	*) if ((++count % step == 0)); then printf "  %d of %d$end" $count "$total"; fi ;;
	esac
done >&2
echo "Compiled $total packages." >&2
