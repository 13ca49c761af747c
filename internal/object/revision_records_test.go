package object

import (
	"strings"
	"testing"
)

func TestRevisionNotesAreTruncated(t *testing.T) {
	var r Revision
	r.SetNotes(make([]Problem, 20_000))
	if got := r.Notes(); len(got) != maxNotes+1 || !strings.HasPrefix(got[maxNotes].Message, "19900 more") {
		t.Errorf("%d notes, the last is %v", len(got), got[len(got)-1])
	}
}
