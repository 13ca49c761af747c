package cli

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// similarProblems are six problems, five of which occur in several places.
func similarProblems() []object.Problem {
	const (
		kind    = "kind ServiceAccount is not supported: remove it"
		account = "there are no service accounts: remove it"
		unknown = `unknown field "replica" (did you mean "replicas"?)`
		field   = "spec.template.spec.serviceAccountName"
	)
	return []object.Problem{
		{Path: "a.yaml", Line: 1, Column: 7, Object: "ServiceAccount web", Message: kind},
		{Path: "a.yaml", Line: 9, Column: 7, Object: "Deployment default/web", Field: field, Message: account},
		{Path: "b.yaml", Line: 1, Column: 7, Object: "ServiceAccount db", Message: kind},
		{Path: "b.yaml", Line: 5, Column: 3, Object: "Deployment default/db", Field: "spec.replica", Message: unknown},
		{Path: "b.yaml", Line: 9, Column: 7, Object: "Deployment default/db", Field: field, Message: account},
		{Path: "c.yaml", Line: 1, Column: 7, Object: "ServiceAccount queue", Message: kind},
	}
}

func TestProblemsPrintOnePerLine(t *testing.T) {
	var b strings.Builder
	output.PrintProblems(&b, similarProblems(), 8)
	want := `a.yaml:1:7: kind ServiceAccount is not supported: remove it (ServiceAccount web)
a.yaml:9:7: spec.template.spec.serviceAccountName: there are no service accounts: remove it (Deployment default/web)
b.yaml:1:7: kind ServiceAccount is not supported (ServiceAccount db)
b.yaml:5:3: spec.replica: unknown field "replica" (did you mean "replicas"?) (Deployment default/db)
b.yaml:9:7: spec.template.spec.serviceAccountName: there are no service accounts (Deployment default/db)
c.yaml:1:7: kind ServiceAccount is not supported (ServiceAccount queue)
… and 2 more: ` + "`mainstay lint` in the repository shows all\n"
	if diff := cmp.Diff(want, b.String()); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}
