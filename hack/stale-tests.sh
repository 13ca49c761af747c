#!/usr/bin/env bash
# Prints the arguments with which `go test` runs only the quick tests that compare a golden file, a list or a generated
# page. It finds them in the source, so a new test needs no entry anywhere.
set -euo pipefail
# Such a test can rewrite its file, or reads a page of the manual or a list.
compares='[*](update|record|reassemble)[^A-Za-z]|Lookup[(]"update"[)]|[^A-Za-z]golden[(]|[.][.]/docs/'
git grep -L '^//go:build integration' -- '*_test.go' | xargs awk -v compares="$compares" '
	/^func / { test = /^func Test/ ? substr($2, 1, index($2, "(") - 1) : "" }
	test != "" && ($0 ~ compares || FILENAME ~ /^test\/docs\//) {
		dir = FILENAME
		sub(/\/[^\/]*$/, "", dir)
		if (!seen[dir]++) printf "./%s ", dir
		if (!seen[test]++) tests = tests (tests == "" ? "" : "|") test
	}
	END { print "-run=^(" tests ")$" }'
