package gitsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/storer"

	"github.com/mainstay-cluster/mainstay/cluster/builds"
	"github.com/mainstay-cluster/mainstay/gitsync/intent"
	"github.com/mainstay-cluster/mainstay/gitsync/verify"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// verification is the result of checking a head against Config.Signers. It is zero if there are no signers.
type verification struct {
	signer       *object.Signer   // nil unless the head is trusted
	lastVerified string           // the commit from which the next head must descend
	rejectedBy   *verify.Signers  // the keys that were tried, if the head is not trusted
	ignored      []object.Problem // notes on the trailers that are ignored
}

// errNameTaken keeps a forged commit from taking over another commit's Revision, and thereby its trust.
var errNameTaken = errors.New("an earlier revision has the same short hash: push another commit")

// CheckSigners returns an error if Config.Signers names an unreadable or invalid file.
func (c Config) CheckSigners() error {
	if c.Signers == "" {
		return nil
	}
	_, err := verify.Load(c.Signers)
	return err
}

// CheckSignature returns the signer of a commit, or a *verify.UntrustedError if Config.Signers does not trust it. The
// signer is zero if Config.Signers is not set. It does not check for a replay.
func (c Config) CheckSignature(
	ctx context.Context, objects storer.EncodedObjectStorer, commit plumbing.Hash,
) (object.Signer, error) {
	if c.Signers == "" {
		return object.Signer{}, nil
	}
	signers, err := verify.Load(c.Signers)
	if err != nil {
		return object.Signer{}, err
	}
	return signers.Head(ctx, objects, commit)
}

// verifyCommit sets c.verification. If the commit is untrusted or replayed, it also sets c.problems, and the caller
// must not read the commit's files.
func (l *commitLoader) verifyCommit(ctx context.Context, c *loadedCommit) error {
	if l.Signers == "" {
		return nil
	}
	signers, err := verify.Load(l.Signers)
	if err != nil {
		return err
	}
	snap := l.store.View()
	known, isKnown := state.Get[*object.Revision](snap, c.key())
	if isKnown && known.Spec.Commit != c.hash.String() {
		return fmt.Errorf("commit %s: %w", c.hash, errNameTaken)
	}
	running := builds.ActiveCommit(snap, l.submodule)
	c.lastVerified = cmp.Or(l.status(snap).Verified, running) // "" in a new cluster
	// The branch may always return to the active commit, even to one from before --signers was set.
	isActive := isKnown && !known.IsRejectedOrHeld() && known.Spec.Commit == running
	signer, err := signers.Head(ctx, c.objects, c.hash)
	untrusted := errors.As(err, new(*verify.UntrustedError))
	switch {
	case untrusted && isActive:
		c.message = ""
		return nil
	case untrusted:
		c.rejectedBy = signers
		c.rejectAsUntrusted(err.Error())
		return nil
	case err != nil:
		return err
	}
	signer.Name = sanitizeText(signer.Name)
	c.signer = &signer
	if signer.Merge {
		c.ignoreTrailers()
	}
	if isActive || l.isQueued(snap, c.head) { // a queued commit was no replay when it was the head
		return nil
	}
	return l.checkReplay(ctx, c)
}

// checkReplay rejects a trusted commit that neither descends from the last verified commit nor names it in a trailer.
func (l *commitLoader) checkReplay(ctx context.Context, c *loadedCommit) error {
	replaced := intent.OwnValues(plan.ReplaceHistory, c.message, l.scopeOf(c.branch))
	if last := c.lastVerified; last != "" && !slices.Contains(replaced, last) {
		descends, err := verify.Descends(ctx, c.objects, c.hash, plumbing.NewHash(last))
		if err != nil {
			return err
		}
		if !descends {
			line := l.printedScope(c.branch).Line(plan.ReplaceHistory, last)
			c.rejectAsUntrusted(fmt.Sprintf("the commit does not descend from the last verified commit %s, so it may "+
				"be a replay: if the force push or change of branch is intended, push a signed commit with the line "+
				"%q in its message", RevisionName(last), line))
			return nil
		}
	}
	c.lastVerified = c.hash.String()
	return nil
}

func (c *loadedCommit) rejectAsUntrusted(message string) {
	c.problems = []object.Problem{{Message: message, Code: object.CodeUntrustedCommit}}
	c.message = ""
}

// ignoreTrailers drops the message of a merge that no trusted key has signed, and adds a note if that has an effect.
func (c *loadedCommit) ignoreTrailers() {
	if len(plan.Mentions(c.message)) > 0 {
		c.ignored = []object.Problem{{
			Code: object.CodeUntrustedCommit,
			Message: "the trailers in the merge's message were ignored, because it has no trusted signature: " +
				"repeat them in a signed commit",
		}}
	}
	c.message = ""
}

// recordVerification stores the commit from which the next head must descend. A leader without signers clears it when
// it activates a commit, so that verification later resumes from the commit that is active then.
func (a *applier) recordVerification(tx *state.Txn, c loadedCommit) {
	cluster := tables.Cluster(tx)
	if cluster == nil || cluster.Status.Level < object.SecretsLevel {
		return
	}
	verified := c.lastVerified
	if tables.ActiveRevision(tx, a.submodule).Name != c.key().Name {
		verified = cmp.Or(verified, a.status(tx).Verified)
	}
	changed := cluster.DeepCopy()
	changed.Status.Edit(a.submodule, func(s *object.ClusterStatus) { s.Verified = verified })
	tx.SetStatus(changed)
}

// signersChanged reports whether the head was rejected as untrusted, and the keys have changed since.
func (f *follower) signersChanged() bool { return f.rejectedBy != nil && f.rejectedBy.Changed() }

// mayBeUntrusted reports whether the leader may have rejected a head without parsing it. Problems have no code while
// older servers are in the cluster.
func (e *syncEnv) mayBeUntrusted(r state.Reader, tip head) bool {
	rev, ok := state.Get[*object.Revision](r, state.Key{Name: shortHash(tip.hash)})
	if !ok || rev.Status.Phase != object.RevisionRejected {
		return false
	}
	isUntrusted := func(p object.Problem) bool { return p.Code == object.CodeUntrustedCommit }
	return e.Signers != "" || slices.ContainsFunc(rev.Status.Problems, isUntrusted)
}

// isUnverifiable reports whether a head could not be verified for a reason that fetching it again does not fix.
func isUnverifiable(err error) bool {
	return errors.As(err, new(*verify.FileError)) || errors.Is(err, errNameTaken)
}
