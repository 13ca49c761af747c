package gitsync

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestRollbackTargetMustHaveConverged(t *testing.T) {
	for name, tc := range map[string]struct {
		phase, fallback string // of the active revision, which is called now
		want            string
	}{
		"it runs":                                   {object.RevisionConverged, "earlier", "now"},
		"it is under way":                           {object.RevisionActive, "earlier", "earlier"},
		"it fails and was not rolled back":          {object.RevisionFailed, "earlier", "earlier"},
		"it is the first one":                       {object.RevisionActive, "", ""},
		"it was rolled back to, and is under way":   {object.RevisionActive, "now", "now"},
		"it was rolled back to, and does not run":   {object.RevisionFailed, "now", ""},
		"it was rolled back to, and runs once more": {object.RevisionConverged, "now", "now"},
	} {
		t.Run(name, func(t *testing.T) {
			rev := &object.Revision{}
			rev.Name = "now"
			rev.Status.Phase, rev.Status.Fallback = tc.phase, tc.fallback
			if got, _ := lastProven(nil, rev, nil); got != tc.want {
				t.Errorf("the next revision falls back to %q, want %q", got, tc.want)
			}
		})
	}
}
