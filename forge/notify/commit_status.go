package notify

import (
	"context"

	"github.com/mainstay-cluster/mainstay/forge"
)

// CommitStatuses returns the listener that sets a status on each commit. open returns the forge, which may change with
// mainstay.yaml.
func CommitStatuses(open forge.Opener) Listener {
	notify := func(ctx context.Context, n Notification) error {
		if n.Repo == "" && n.Revision.Spec.Submodule != "" {
			return nil // it is no longer followed
		}
		f, err := open(n.Revision.Spec.Submodule)
		if err != nil {
			return err
		}
		status := forge.Status{
			State:   n.State,
			Title:   n.Text,
			Context: forge.StatusContext(n.Cluster, n.Revision.Spec.Submodule),
			Link:    n.Link,
		}
		if err := f.SetStatus(ctx, n.Revision.Spec.Commit, status); err != nil {
			return err
		}
		for _, pin := range n.Brought {
			// An application that the token cannot reach must not hold up the cluster's own statuses.
			if host, err := open(pin.Name()); err == nil {
				_ = host.SetStatus(ctx, pin.Commit, forge.Status{
					State:   forge.Success,
					Title:   "rollout complete, with commit " + n.Revision.Name + " of the cluster's repository",
					Context: forge.StatusContext(n.Cluster, pin.Name()),
				})
			}
		}
		status.State, status.Link = forge.Stopped, ""
		status.Title = "superseded by " + nameInRepository(n.Revision) + ", which was pushed with it"
		for _, commit := range n.SkippedCommits {
			// A forge may refuse to update a commit status that has already finished.
			if err := f.SetStatus(ctx, commit, status); err != nil && !concernsOneCommit(err) {
				return err
			}
		}
		return nil
	}
	return Listener{
		Name:         "forge",
		WantsPending: true,
		KeepsOutcome: true,
		Notify:       notify,
	}
}
