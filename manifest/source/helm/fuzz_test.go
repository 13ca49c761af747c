package helm

import (
	"strings"
	"testing"
)

// FuzzIgnore checks that a refused .helmignore has its error in one of its lines, and an accepted one Helm's own rule.
func FuzzIgnore(f *testing.F) {
	f.Add("\ufeff# editors\n*.sw[op]\n/ci/\n!keep", "ci")
	f.Add("a/**", "a/b")
	f.Fuzz(func(t *testing.T, text, name string) {
		rules, line, err := parseIgnore(text)
		if err != nil {
			if line < 1 || line > 1+strings.Count(text, "\n") {
				t.Errorf("the error is in line %d", line)
			}
			return
		}
		isIgnored(rules, name, true)
		if !isIgnored(rules, "templates/.hidden", false) {
			t.Error("a hidden template is not ignored")
		}
	})
}
