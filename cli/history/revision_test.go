package history

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestRestoredCommitStillShowsThatItDeletedData(t *testing.T) {
	c := Commit{Changed: 1, Requested: &object.RequestedDeletions{ClaimCount: 1}, isRestored: true}
	if got, want := CommitCounts(c), "restored DELETES DATA"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestHeldCommitWithoutDeletionsCountsNone(t *testing.T) {
	c := Commit{Phase: object.RevisionHeld, Changed: 1}
	if got, want := CommitCounts(c), "not confirmed"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
