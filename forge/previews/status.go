package previews

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// postStatuses sets the commit statuses that have changed. A removal changes only a pending one, because the commit may
// have been merged. A preview that waits sets none, because a pending status blocks the merge on GitLab.
func (r *runner) postStatuses(ctx context.Context) error {
	cluster, specs := tables.Cluster(r.store.View()), r.specsBySubmodule(r.store.View())
	var all []forge.CommitStatus
	for _, p := range cluster.Status.Previews {
		next := forge.CommitStatus{Submodule: p.Submodule, Commit: p.Head, Status: statusOf(&p)}
		next.Context = forge.StatusContext(cluster.Name, p.Submodule) + "/preview"
		project, siblings := object.PreviewedProject(p.Namespace), specs[p.Submodule]
		if len(siblings) > 0 && siblings[0].Project != project { // the first keeps its name, which may be required
			next.Context += "/" + project
		}
		isPending := func(sent forge.CommitStatus) bool {
			return sent.Pull.Number == p.Pull && sent.Context == next.Context && sent.State == forge.Pending
		}
		isLive, isDeclined := !isOver(&p) && p.Phase != object.PreviewWaiting, p.Message == declinedMessage
		if isLive || isDeclined || slices.ContainsFunc(slices.Collect(maps.Keys(r.statuses.Sent)), isPending) {
			all = append(all, next)
		}
	}
	return errors.Join(r.statuses.SendAll(ctx, all))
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
	if p.Message == declinedMessage { // so that the label also unblocks a merge
		status.State, status.Title = forge.Success, "No preview: "+p.Message
	}
	return status
}
