package builds

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestDescribeTellsACopyFromAnImageThatItsBuilderHasLost(t *testing.T) {
	for receiver, want := range map[string]string{
		"n1": " is missing on node n1, which has built it",
		"n2": " is on its way to node n2",
	} {
		b := &object.Build{
			Spec:   object.BuildSpec{ImageBuild: "web", Node: "n1", Receivers: []string{receiver}},
			Status: object.BuildStatus{Phase: object.BuildSucceeded},
		}
		if got := Describe(b); !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want the ending %q", got, want)
		}
	}
}
