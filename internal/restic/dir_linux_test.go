package restic

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// FuzzRoot checks that the attributes which any tag gives to a directory survive its next backup and restore.
func FuzzRoot(f *testing.F) {
	own, err := readRoot(f.TempDir())
	if err != nil {
		f.Fatal(err)
	}
	f.Add(own + ":dXNlci5h:Yg") // user.a=b
	f.Add("0:0")
	f.Fuzz(func(t *testing.T, tag string) {
		restore := func(tag string) (string, error) {
			dir := t.TempDir()
			defer os.Chmod(dir, 0o700) // so that it can be deleted
			if err := writeRoot(dir, tag); err != nil {
				return "", err
			}
			return readRoot(dir)
		}
		first, err := restore(tag)
		if err != nil {
			return
		}
		second, err := restore(first)
		fieldsOf := func(tag string) []string { return slices.Sorted(strings.SplitSeq(tag, ":")) }
		if err != nil || !slices.Equal(fieldsOf(first), fieldsOf(second)) {
			t.Errorf("%q becomes %q: %v", first, second, err)
		}
	})
}
