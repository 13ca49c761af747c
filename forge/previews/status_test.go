package previews

import (
	"context"
	"net/http"
	"slices"
	"testing"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/rest"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// failingHost responds to the status of the commit "new" with an error, and records the other commits.
type failingHost struct {
	forge.Forge
	code    int
	commits []string
}

func (h *failingHost) SetStatus(_ context.Context, commit string, _ forge.Status) error {
	if commit == "new" {
		return &rest.RejectedError{Status: h.code}
	}
	h.commits = append(h.commits, commit)
	return nil
}

func TestRejectedStatusBlocksNoOtherPullRequest(t *testing.T) {
	cluster := &object.Cluster{}
	cluster.Name = "home"
	cluster.Status.Previews = []object.Preview{
		{Namespace: "shop-pr-2", Head: "new", Phase: object.PreviewStarting},
		{Namespace: "shop-pr-1", Head: "old", Phase: object.PreviewStarting},
	}
	for code, want := range map[int][]string{http.StatusUnprocessableEntity: {"old"}, http.StatusUnauthorized: nil} {
		host := &failingHost{code: code}
		r := &runner{store: statetest.New(t, cluster.DeepCopy())}
		r.statuses.Open = func(string) (forge.Forge, error) { return host, nil }
		if err := r.postStatuses(t.Context()); err == nil || !slices.Equal(host.commits, want) {
			t.Errorf("after a %d, the error is %v and %v have a status; want %v", code, err, host.commits, want)
		}
	}
}
