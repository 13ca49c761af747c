package previews

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/rest"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// postedStatus is the last commit status that this leader has set for a preview.
type postedStatus struct {
	commit string
	status forge.Status
}

// postStatuses sets the commit statuses that have changed. A removal changes only a pending one.
func (r *runner) postStatuses(ctx context.Context) (err error) {
	cluster, before := tables.Cluster(r.store.View()), r.posted
	specs := r.specsBySubmodule(r.store.View())
	r.posted = map[string]postedStatus{}
	for _, p := range cluster.Status.Previews {
		next := postedStatus{p.Head, statusOf(&p)}
		next.status.Context = forge.StatusContext(cluster.Name, p.Submodule) + "/preview"
		project, siblings := object.PreviewedProject(p.Namespace), specs[p.Submodule]
		if len(siblings) > 0 && siblings[0].Project != project { // the first keeps its name, which may be required
			next.status.Context += "/" + project
		}
		switch {
		case isOver(&p) && before[p.Namespace].status.State != forge.Pending: // its commit may have been merged
		case next == before[p.Namespace]:
			r.posted[p.Namespace] = next
		case err == nil || concernsOneCommit(err): // otherwise the others would only wait for the same timeout
			err = cmp.Or(r.post(ctx, &p, next), err)
		}
	}
	return err
}

func concernsOneCommit(err error) bool {
	rejected, ok := errors.AsType[*rest.RejectedError](err)
	return ok && rest.ConcernsOneRequest(rejected.Status)
}

func (r *runner) post(ctx context.Context, p *object.Preview, next postedStatus) error {
	host, err := r.Forge(p.Submodule)
	if err == nil {
		err = host.SetStatus(ctx, next.commit, next.status)
	}
	if err == nil {
		r.posted[p.Namespace] = next
	}
	return err
}

func statusOf(p *object.Preview) forge.Status {
	status := forge.Status{State: forge.Pending, Title: strings.TrimSuffix(string(p.Phase)+": "+p.Message, ": ")}
	status.Pull = forge.Pull{Number: p.Pull, Branch: p.Branch}
	switch p.Phase {
	case object.PreviewRunning:
		status.State, status.Link = forge.Success, p.Deployed.URL
	case object.PreviewRefused, object.PreviewFailed:
		status.State = forge.Failure
	case object.PreviewExpired, object.PreviewRemoving:
		status.State = forge.Stopped
	}
	return status
}
