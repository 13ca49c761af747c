package review

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
)

func TestCommentListsJobReruns(t *testing.T) {
	report := effect.Report{Objects: []plan.ObjectChange{
		inShop(plan.Replace, "Job", "migrate"),
		inShop(plan.Update, "Job", "seed"),
		inShop(plan.Replace, "Pod", "shell"),
	}}
	comment := reviewOf(report).Comment(github)
	unfolded, _, _ := strings.Cut(comment, "<details")
	if !strings.Contains(unfolded, "Job `shop/migrate` runs again") || strings.Count(comment, "runs again") != 2 {
		t.Errorf("the comment is:\n%s", comment)
	}
}
