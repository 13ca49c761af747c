package notify

import (
	"context"

	"github.com/mainstay-cluster/mainstay/forge"
)

// CommitStatuses returns the listener that sets a status on each commit. open returns the forge, which may change with
// mainstay.yaml.
func CommitStatuses(open func() (forge.Forge, error)) Listener {
	notify := func(ctx context.Context, n Notification) error {
		f, err := open()
		if err != nil {
			return err
		}
		status := forge.Status{
			State:   n.State,
			Title:   n.Text,
			Context: "mainstay/" + n.Cluster,
			Link:    n.Link,
		}
		if err := f.SetStatus(ctx, n.Revision.Spec.Commit, status); err != nil {
			return err
		}
		status.State, status.Link = forge.Stopped, ""
		status.Title = "superseded by " + n.Revision.Name + ", which was pushed with it"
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
