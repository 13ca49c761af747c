package trailer_test

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
)

func TestConfirmationNeedsTheStateOfItsPlan(t *testing.T) {
	base := &object.Revision{Spec: object.RevisionSpec{Commit: "base"}}
	trailer.SetConfirmations(base, []trailer.Confirmation{{Pull: 7, Tree: "tree", Active: "active"}})
	for name, tc := range map[string]struct {
		hash, active string
		want         bool
	}{
		"the merge":              {"merge", "active", true},
		"after a rollback":       {"merge", "earlier", false},
		"the base is read again": {"base", "active", false},
	} {
		head := trailer.NewHead{Hash: tc.hash, Tree: "tree"}
		if _, got := trailer.ConfirmationOf(head, base, tc.active); got != tc.want {
			t.Errorf("%s: confirmed: %t", name, got)
		}
	}
}
