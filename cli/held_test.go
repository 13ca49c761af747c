package cli

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/get"
	"github.com/mainstay-cluster/mainstay/cli/preview"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
)

func TestPlanOfHeldCommit(t *testing.T) {
	report := &effect.Report{
		Objects: []plan.ObjectChange{{Action: plan.Delete, Kind: "Namespace", Name: "shop"}},
		Held:    &plan.Hold{Deleted: 34, Declared: 50, Confirm: "Delete-Objects: 34"},
	}
	var out strings.Builder
	if err := preview.Print(&out, report); err != nil {
		t.Fatal(err)
	}
	const want = "\n✗ The commit would be held: it would delete 34 of 50 objects.\n\n" +
		"To confirm, add this line to the message of the commit, or of a new commit:\n\nDelete-Objects: 34\n"
	if !strings.HasSuffix(out.String(), want) {
		t.Errorf("got:\n%s\nwant at its end:\n%s", &out, want)
	}
}

func TestDescribeHeldCommit(t *testing.T) {
	golden(t, "describe-held", get.DescribeRevision(clitest.Held(testNow), testNow))
}
