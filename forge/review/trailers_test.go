package review

import (
	"slices"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/plan"
)

// Most forges write another message for the merge, so the comment says which lines it needs.
func TestTrailersOfPullRequestApplyToMerge(t *testing.T) {
	report := imageChangeReport()
	report.Held = &plan.Hold{Deleted: 34, Declared: 50, Confirm: "Delete-Objects: 34"}
	report.Volumes = []plan.VolumeChange{
		{Namespace: "shop", Claim: "old", Deleted: true},
		{Namespace: "shop", Claim: "kept"},
	}
	r := reviewOf(report)
	r.applyTrailers("Remove the shop\n\nDelete-Volume: shop/old\nDelete-Volume: shop/kept\nDelete-Objects: 33\n", "")
	if want := []string{"Delete-Volume: shop/old"}; !slices.Equal(r.Trailers, want) || r.Report.Held == nil {
		t.Errorf("lines %q, want %q; held: %v", r.Trailers, want, r.Report.Held)
	}
	r.Trailers = nil
	r.applyTrailers("Remove the shop\n\nDelete-Objects: 100\nDelete-Volume: shop/old\n", "")
	if want := []string{"Delete-Objects: 34"}; !slices.Equal(r.Confirmations, want) || r.Report.Held != nil {
		t.Errorf("confirmations %q, want %q; held: %v", r.Confirmations, want, r.Report.Held)
	}
	if comment := r.Comment(github); !strings.Contains(comment, "only there**\n\n- `Delete-Volume: shop/old`") {
		t.Errorf("the comment:\n%s", comment)
	}
}

func TestCommentRepeatsRestoresAndSuggestsRenames(t *testing.T) {
	const restore, rename = "Restore-Volume: shop/db@latest", "Rename-Volume: shop/old shop/new"
	report := imageChangeReport()
	report.Renames = []string{rename}
	r := reviewOf(report)
	r.applyTrailers("Go back\n\n"+restore, "")
	for _, line := range []string{restore, rename} {
		if comment := r.Comment(github); !strings.Contains(comment, "- `"+line+"`") {
			t.Errorf("the comment lacks %q:\n%s", line, comment)
		}
	}
}
