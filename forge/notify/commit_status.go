package notify

import (
	"context"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/rest"
)

// CommitStatuses returns the listener that sets a status on each commit. open returns the forge, which may change with
// mainstay.yaml.
func CommitStatuses(open forge.Opener) Listener {
	notify := func(ctx context.Context, n Notification) error {
		submodule := n.Revision.Spec.Submodule
		if n.Repo == "" && submodule != "" {
			return nil // it is no longer followed
		}
		sender := forge.Sender{Open: open} // the Revision records what has been sent
		send := func(submodule, commit string, status forge.Status) error {
			status.Context = forge.StatusContext(n.Cluster, submodule)
			return sender.Send(ctx, forge.CommitStatus{Submodule: submodule, Commit: commit, Status: status})
		}
		status := forge.Status{State: n.State, Title: n.Text, Link: n.Link}
		if err := send(submodule, n.Revision.Spec.Commit, status); err != nil {
			return err
		}
		title := "rollout complete, with commit " + n.Revision.Name + " of the cluster's repository"
		for _, pin := range n.Brought {
			// An application that the token cannot reach must not hold up the cluster's own statuses.
			_ = send(pin.Name(), pin.Commit, forge.Status{State: forge.Success, Title: title})
		}
		title = "superseded by " + nameInRepository(n.Revision) + ", which was pushed with it"
		for _, commit := range n.SkippedCommits {
			// A forge may refuse to update a commit status that has already finished.
			err := send(submodule, commit, forge.Status{State: forge.Stopped, Title: title})
			if err != nil && !rest.IsRejection(err) {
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
