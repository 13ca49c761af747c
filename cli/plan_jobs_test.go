package cli

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/plan"
)

func TestAPlanSaysThatAJobRunsAgain(t *testing.T) {
	var b strings.Builder
	change := plan.ObjectChange{Action: plan.Replace, Kind: "Job", Name: "migrate"}
	if err := printPlan(&b, &plan.Report{Objects: []plan.ObjectChange{change}}); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(b.String(), "± Job migrate (runs again)") {
		t.Errorf("the plan is:\n%s", b.String())
	}
}
