package output

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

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

func TestProblemsAreGroupedOnTerminal(t *testing.T) {
	want := `3 × kind ServiceAccount is not supported: remove it
  a.yaml:1:7: ServiceAccount web
  b.yaml:1:7: ServiceAccount db
  c.yaml:1:7: ServiceAccount queue
2 × spec.template.spec.serviceAccountName: there are no service
accounts: remove it
  a.yaml:9:7: Deployment default/web
  b.yaml:9:7: Deployment default/db
b.yaml:5:3: spec.replica: unknown field "replica" (did you mean
  "replicas"?) (Deployment default/db)`
	if diff := cmp.Diff(want, strings.Join(terminalProblemLines(65, similarProblems()), "\n")); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestProblemSummaryCountsCauses(t *testing.T) {
	problems := append(similarProblems(),
		object.Problem{
			Code:    object.CodeUndeclaredReference,
			Subject: `namespace "shop"`,
			Field:   "metadata.namespace",
			Message: `namespace "shop" is not declared in the repository: add it`,
		},
		object.Problem{
			Code:    object.CodeUndeclaredReference,
			Subject: "Secret shop/db",
			Field:   "spec.containers[0].envFrom[1].secretRef",
			Message: "Secret shop/db is not declared in the repository",
		},
		object.Problem{Field: "spec.template.spec.volumes[2].projected", Message: "is not carried out"},
		object.Problem{Message: "is not YAML: look at it"},
		object.Problem{Message: "kind is missing"},
	)
	for i := range problems {
		if strings.HasPrefix(problems[i].Object, "ServiceAccount") {
			problems[i].Code, problems[i].Subject = object.CodeUnsupportedKind, "ServiceAccount"
		}
	}
	var got []string
	for _, row := range CountCauses(problems) {
		got = append(got, strings.TrimSpace(row[0].Text)+" "+row[1].Text)
	}
	want := []string{
		"3 kind ServiceAccount",
		"2 serviceAccountName",
		"1 replica",
		`1 namespace "shop"`,
		"1 Secret shop/db",
		"1 volumes[].projected",
		"1 is not YAML",
		"1 kind is missing",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	if few := CountCauses(problems[:maxProblemsWithoutSummary]); len(few) > 0 {
		t.Errorf("%d problems need no summary, got %v", maxProblemsWithoutSummary, few)
	}
}

func TestProblemCauseComesFromCodeNotMessage(t *testing.T) {
	const field = "spec.template.spec.containers[0].ports[1].protocol"
	for want, p := range map[string]object.Problem{
		"Secret shop/db":                       {Code: object.CodeUndeclaredReference, Subject: "Secret shop/db"},
		"kind Widget":                          {Code: object.CodeUnsupportedKind, Subject: "Widget"},
		`containers[].ports[].protocol "SCTP"`: {Code: object.CodeUnsupportedValue, Subject: "SCTP"},
		"containers[].ports[].protocol":        {Code: "FromALaterVersion", Subject: "x"},
	} {
		p.Field, p.Message = field, "Service a is not declared"
		if got := causeOf(p); got != want {
			t.Errorf("%s: cause = %q, want %q", p.Code, got, want)
		}
	}
}
