package worktree

import (
	"strings"
	"testing"
)

// FuzzIgnoreRule checks that ! changes only what a match means, and that a rule matches the same in any directory.
func FuzzIgnoreRule(f *testing.F) {
	f.Add("/build/**/*.[[:digit:]a-c]", "build/a/b.1")
	f.Add(`\#notes[!]-]/`, "docs/#notes1")
	f.Fuzz(func(t *testing.T, pattern, name string) {
		if strings.HasPrefix(pattern, "!") || strings.Count(pattern, "**") > 4 { // each ** multiplies the work
			return
		}
		want := parseIgnoreRule(pattern, "").matches(name, true)
		negated := parseIgnoreRule("!"+pattern, "dir/")
		if !negated.negated || negated.matches("dir/"+name, true) != want {
			t.Errorf("%+v differs from the rule at the root, which matches: %t", negated, want)
		}
	})
}
