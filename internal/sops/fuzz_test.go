package sops

import (
	"slices"
	"strings"
	"testing"
)

// FuzzEntries checks that moving the markers of a dotenv file neither changes nor adds a line.
func FuzzEntries(f *testing.F) {
	f.Add("# not secret\n\n# export OLD = 1\nHOST=shop\n# not secret\nPASSWORD=x")
	rules := Rules{UnencryptedCommentRegex: `^\s*not secret\s*$`}
	encrypted := must(Encrypt(Dotenv, []byte("PASSWORD=x\n"), fixtureKey().Recipients()[:1], rules))
	file := must(Parse("production.sops.env", encrypted))
	f.Fuzz(func(t *testing.T, plain string) {
		entries, _ := file.EntriesOf([]byte(plain))
		for _, e := range entries {
			e.SeemsSecret()
		}
		lines := strings.Split(plain, "\n")
		for line := range strings.SplitSeq(string(file.AttachMarkers([]byte(plain), []string{"PASSWORD"})), "\n") {
			if line != "" && !slices.Contains(lines, line) {
				t.Errorf("the line %q is new", line)
			}
		}
	})
}
