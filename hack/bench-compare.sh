#!/usr/bin/env bash
# Runs benchmarks on a commit and on the working tree in turn, and prints the medians of their metrics with the ratio.
#   hack/bench-compare.sh BASE [PATTERN [RUNS]]
# PATTERN chooses benchmarks as for hack/bench.sh. The default is the headline benchmarks.
set -euo pipefail
cd "$(dirname "$0")/.."

headlines='FiftyReplicas|ImageChange|FourThousandObjects|FiftyThousandPods|ThousandAgents|Idle|Agent|Killed|Version'
headlines+='|Kustomize|LargeKustomization|Run10000On1000|TableOf10000Pods|DurableWrites'
which=${2:-"^Benchmark($headlines)\$"}
runs=${3:-3}
if ! commit=$(git rev-parse --quiet --verify "${1:-}^{commit}") || ! [[ $runs =~ ^[1-9][0-9]*$ ]]; then
	echo "usage: make bench-compare BASE=COMMIT [ONLY=PATTERN] [RUNS=NUMBER]" >&2
	exit 2
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
declare -A tree=([base]=$work/tree [new]=$PWD)
mkdir "${tree[base]}"
git archive "$commit" | tar -x -C "${tree[base]}"
touch "$work/base" "$work/new"

# benchmarks lists those of a side that match. What follows a slash in the pattern chooses sub-benchmarks.
benchmarks() {
	grep -rhoE --include='*_test.go' '^func Benchmark[A-Za-z0-9_]*' "${tree[$1]}" | cut -d' ' -f2 |
		grep -E -- "${which%%/*}" | sort -u
}
if ! names=$(benchmarks new); then
	echo "no benchmark is called $which" >&2
	exit 1
fi
in_base=$(benchmarks base || true)

failed=0
for name in $names; do
	for ((run = 1; run <= runs; run++)); do
		sides="base new"
		((run % 2)) || sides="new base"
		for side in $sides; do
			[ "$side" = new ] || grep -qx "$name" <<<"$in_base" || continue
			echo "# $name, run $run of $runs, $side" >&2
			if "${tree[$side]}/hack/bench.sh" "^$name\$${which#"${which%%/*}"}" >"$work/output" 2>&1; then
				cat "$work/output" >>"$work/$side"
			else
				tail -n 30 "$work/output" >&2
				failed=1
			fi
		done
	done
done

grep -m 2 '^# ' "$work/new" || true
awk -v base="${commit:0:7}" -f hack/bench-ratios.awk side=base "$work/base" side=new "$work/new"
if ((failed)); then
	echo "some runs failed, and are not counted: see above" >&2
	exit 1
fi
