package announce

import (
	"context"

	"github.com/mainstay-cluster/mainstay/forge"
)

// Checks returns the listener that sets a check on each commit. open returns the forge, which may change with
// mainstay.yaml.
func Checks(open func() (forge.Forge, error)) Listener {
	return Listener{Name: "forge", Pending: true, OneEnd: true, Tell: func(ctx context.Context, n News) error {
		f, err := open()
		if err != nil {
			return err
		}
		status := forge.Status{
			State:   n.State,
			Title:   n.Text,
			Context: "mainstay/" + n.Cluster,
		}
		if err := f.SetStatus(ctx, n.Revision.Spec.Commit, status); err != nil {
			return err
		}
		status.State = forge.Stopped
		status.Title = "superseded by " + n.Revision.Name + ", which was pushed with it"
		for _, commit := range n.Passed {
			// A forge may refuse to update a check that has already finished.
			if err := f.SetStatus(ctx, commit, status); err != nil && !concernsOneCommit(err) {
				return err
			}
		}
		return nil
	}}
}
