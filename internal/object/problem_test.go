package object_test

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestProblemOmitsUnknownParts(t *testing.T) {
	for want, p := range map[string]object.Problem{
		"a.yaml:3:5: Pod web: spec.x: unknown": {
			Path:    "a.yaml",
			Line:    3,
			Column:  5,
			Object:  "Pod web",
			Field:   "spec.x",
			Message: "unknown",
		},
		"a.yaml:3: unknown": {Path: "a.yaml", Line: 3, Message: "unknown"},
		"a.yaml: too large": {Path: "a.yaml", Message: "too large"},
	} {
		if got := p.String(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestProblemCodesAreStoredOnlyFromTheirLevel(t *testing.T) {
	problems := []object.Problem{{Path: "a.yaml", Message: "m", Code: object.CodeUnsupportedKind, Subject: "Widget"}}
	want := object.Problem{Path: "a.yaml", Message: "m"}
	if got := object.StorableProblems(problems, object.ProblemCodesLevel-1)[0]; got != want {
		t.Errorf("below the level: got %#v, want %#v", got, want)
	}
	got := object.StorableProblems(problems, object.ProblemCodesLevel)[0]
	if got.Code != object.CodeUnsupportedKind || got.Subject == "" {
		t.Errorf("at the level: got %#v, want its code and subject", got)
	}
}
