package object_test

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestRevisionNotesAreTruncated(t *testing.T) {
	var r object.Revision
	r.SetNotes(make([]object.Problem, 20_000))
	const maxNotes = 100
	if got := r.Notes(); len(got) != maxNotes+1 || !strings.HasPrefix(got[maxNotes].Message, "19900 more") {
		t.Errorf("%d notes, the last is %v", len(got), got[len(got)-1])
	}
}
