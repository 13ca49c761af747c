package gitsync

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	gitobject "github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/plumbing/storer"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Proposal is a commit that the followed branch may move to.
type Proposal struct {
	Branch  string // without refs/heads/
	Commit  plumbing.Hash
	Objects storer.EncodedObjectStorer // must hold the commit, its history, and the commit in force
	// Begin returns the Cluster for a store that has none yet. declared is the Cluster in the commit. If that is nil,
	// the new Cluster is named id.
	Begin func(id string, declared *object.Cluster) *object.Cluster
}

// Verdict is what Follow would do with a commit.
type Verdict struct {
	Problems []object.Problem // if there are any, it would be rejected
	Notes    []object.Problem
	Hold     *plan.Hold // if not nil, it would be held
	Failed   bool       // it was taken back before, and would not be tried again
	Desired  []plan.Desired
	Deletes  []string        // the claims whose data its message would delete, as namespace/name
	Begins   *object.Cluster // the new Cluster, if the store has none
}

// errDryRun aborts a transaction, so that it writes nothing.
var errDryRun = errors.New("nothing is written")

// Judge returns what Follow would do if the branch moved to the commit. It runs the same functions, and writes nothing.
func (p Proposal) Judge(
	ctx context.Context, c Config, store *state.Store, metrics *Metrics, log *slog.Logger,
) (Verdict, error) {
	f, err := newFollower(c, store, metrics, log)
	if err != nil {
		return Verdict{}, err
	}
	defer f.repository.Close()
	proposed, err := readCommit(p.Objects, head{p.Branch, p.Commit})
	if err != nil {
		return Verdict{}, err
	}
	t := loadedCommit{commit: proposed, fetched: time.Now()}
	if err := f.read(ctx, &t); err != nil {
		return Verdict{}, err
	}
	v := Verdict{Notes: t.notes, Desired: t.desired}
	_, err = store.Update(ctx, func(tx *state.Txn) error {
		if tables.Cluster(tx) == nil {
			v.Begins = p.Begin(idOf(rootOf(t.commit), f.Path), declaredCluster(t.desired))
			v.Begins.Status.Branch = p.Branch
			tx.Create(v.Begins.DeepCopy())
		}
		earlier, known := state.Get[*object.Revision](tx, state.Key{Name: RevisionName(t.hash.String())})
		result := f.decide(tx, t, time.Now())
		if !known || earlier.WasRefused() { // a commit message takes effect only once
			kept := func(claim string) bool { return slices.Contains(result.dataKept, claim) }
			v.Deletes = slices.DeleteFunc(slices.Clone(t.deletes), kept)
		}
		v.Problems, v.Hold = result.problems, result.hold
		v.Failed = result.passedOver
		return errDryRun
	})
	if !errors.Is(err, errDryRun) {
		return Verdict{}, err
	}
	return v, nil
}

func declaredCluster(desired []plan.Desired) *object.Cluster {
	for i := range desired {
		if cluster, ok := desired[i].Object.(*object.Cluster); ok {
			return cluster
		}
	}
	return nil
}

// rootOf returns the root commit of a history, which does not change as commits are added.
func rootOf(c commit) string {
	root := c.hash
	for parents := c.parents; len(parents) > 0; {
		earlier, err := gitobject.GetCommit(c.objects, parents[0])
		if err != nil {
			break
		}
		root, parents = earlier.Hash, earlier.ParentHashes
	}
	return root.String()
}
