package loadtest

import (
	"slices"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
)

// NoteCase is a test case whose Files must load without problems. Want has a substring of each expected note, in order.
type NoteCase struct {
	Files map[string]string
	Want  []string
}

// OneFile returns a NoteCase whose tree is a.yaml with these documents.
func OneFile(documents []string, want ...string) NoteCase {
	return NoteCase{Files: map[string]string{"a.yaml": strings.Join(documents, "---\n")}, Want: want}
}

// Check loads the tree and compares its notes, except for the note on plain-text Secrets.
func (tc NoteCase) Check(t *testing.T) load.Set {
	t.Helper()
	set, problems := Load(t, tc.Files)
	if len(problems) > 0 {
		t.Fatalf("problems:\n%s", strings.Join(problems, "\n"))
	}
	set.Notes = slices.DeleteFunc(set.Notes, func(p object.Problem) bool {
		return p.Code == object.CodeUnencryptedSecret
	})
	ok := len(set.Notes) == len(tc.Want)
	var got []string
	for i, note := range set.Notes {
		got = append(got, note.String())
		for part := range strings.SplitSeq(append(tc.Want, make([]string, i+1)...)[i], " … ") {
			ok = ok && strings.Contains(note.String(), part)
		}
	}
	if !ok {
		t.Errorf("notes:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(tc.Want, "\n"))
	}
	return set
}

// CheckNotes checks each case in a subtest.
func CheckNotes(t *testing.T, cases map[string]NoteCase) {
	t.Helper()
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) { tc.Check(t) })
	}
}
