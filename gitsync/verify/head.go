package verify

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/storer"

	"github.com/mainstay-cluster/mainstay/gitsync/merge"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// maxMerges limits the merges without a trusted signature that are verified for one head.
const maxMerges = 1000

// UntrustedError says why a head is not trusted.
type UntrustedError struct {
	head   plumbing.Hash
	commit plumbing.Hash // the head, or a commit that it merges
	reason error         // completes a sentence about commit
}

// Reason is the error without its remedy.
func (e *UntrustedError) Reason() string {
	if e.commit == e.head {
		return fmt.Sprintf("the commit %s", e.reason)
	}
	return fmt.Sprintf("the merge has no trusted signature, and includes commit %.12s, which %s", e.commit, e.reason)
}

func (e *UntrustedError) Error() string {
	remedy := "review the changes and push a commit signed by a trusted key (git commit -S --allow-empty)"
	if errors.Is(e.reason, errNotListed) {
		remedy = "add the key there, or " + remedy
	}
	return e.Reason() + ": " + remedy
}

// Head returns the signer of a trusted commit. The error is an *UntrustedError unless the repository is unreadable.
//
// A commit is trusted if a trusted key has signed it. That signature also covers the commit's history. A merge without
// such a signature is trusted if both parents are, and its tree is exactly the result of merging them. The result
// depends only on the repository and the keys, so a rebuilt cluster accepts the heads that the old one accepted.
func (s *Signers) Head(
	ctx context.Context, objects storer.EncodedObjectStorer, head plumbing.Hash,
) (object.Signer, error) {
	v := &verifier{history: newHistory(objects), signers: s, head: head, trusted: map[plumbing.Hash]object.Signer{}}
	signer, err := v.verify(ctx, head)
	for _, limit := range []error{errTooMuchHistory, errShallow} {
		if errors.Is(err, limit) {
			return object.Signer{}, v.untrusted(head, limit)
		}
	}
	return signer, err
}

// verifier is the state of one call of Head.
type verifier struct {
	*history
	signers *Signers
	head    plumbing.Hash
	trusted map[plumbing.Hash]object.Signer // the Signer is zero if only a later commit's signature covers the commit
	merges  int
}

func (v *verifier) untrusted(commit plumbing.Hash, reason error) error {
	return &UntrustedError{v.head, commit, reason}
}

func (v *verifier) verify(ctx context.Context, hash plumbing.Hash) (object.Signer, error) {
	if signer, ok := v.trusted[hash]; ok {
		return signer, nil
	}
	signer, err := v.verifySignature(ctx, hash)
	if errors.As(err, new(*UntrustedError)) && len(v.commits[hash].parents) == 2 {
		signer, err = v.verifyMerge(ctx, v.commits[hash])
	}
	if err == nil {
		v.trusted[hash] = signer
	}
	return signer, err
}

func (v *verifier) verifySignature(ctx context.Context, hash plumbing.Hash) (object.Signer, error) {
	c, err := v.commit(ctx, hash)
	if err != nil {
		return object.Signer{}, err
	}
	raw, err := v.read(hash)
	if err != nil {
		return object.Signer{}, err
	}
	signer, err := v.signers.checkSignature(raw, c.committed)
	if err != nil {
		return object.Signer{}, v.untrusted(hash, err)
	}
	return signer, nil
}

// verifyMerge verifies a merge that has no trusted signature. It reads no tree until both parents are trusted.
func (v *verifier) verifyMerge(ctx context.Context, c *commit) (object.Signer, error) {
	v.merges++
	if v.merges > maxMerges {
		return object.Signer{}, errTooMuchHistory
	}
	base, err := v.findBase(ctx, c)
	if err != nil {
		return object.Signer{}, err
	}
	v.trustBaseOfSigned(ctx, base, c.parents)
	theirs, err := v.verify(ctx, c.parents[1])
	if err != nil {
		return object.Signer{}, err
	}
	ours, err := v.verify(ctx, c.parents[0])
	if err != nil {
		return object.Signer{}, err
	}
	signer := cmp.Or(ours, theirs) // a branch that was updated by a merge still belongs to its signer
	if c.hash == v.head {
		signer = cmp.Or(theirs, ours)
	}
	signer.Merge = signer.Key != ""
	return signer, v.verifyTree(ctx, c, base)
}

// findBase returns the merge base of a merge's parents. It refuses the two kinds of history with which an exact merge
// could bring back a change that was reverted.
func (v *verifier) findBase(ctx context.Context, c *commit) (*commit, error) {
	sides, err := v.compare(ctx, c.parents[0], c.parents[1])
	if err != nil {
		return nil, err
	}
	// Anyone can give a signed commit a new hash by formatting its signature differently.
	if sides.hasDuplicate() {
		return nil, v.untrusted(c.hash, errors.New("merges a copy of a commit that the branch already has"))
	}
	base, err := sides.mergeBase(ctx)
	if err == nil && base == nil {
		err = v.untrusted(c.hash, errors.New("merges branches that do not have exactly one merge base"))
	}
	return base, err
}

// trustBaseOfSigned trusts a merge base if one of the parents is signed. So a chain of merges is followed only back to
// where a signed branch started.
func (v *verifier) trustBaseOfSigned(ctx context.Context, base *commit, parents []plumbing.Hash) {
	for _, parent := range parents {
		signer, err := v.verifySignature(ctx, parent)
		if err != nil {
			continue // verify reports it
		}
		v.trusted[parent] = signer
		if _, ok := v.trusted[base.hash]; !ok {
			v.trusted[base.hash] = object.Signer{}
		}
	}
}

// verifyTree checks that a merge has no changes of its own.
func (v *verifier) verifyTree(ctx context.Context, c, base *commit) error {
	ours, theirs := v.commits[c.parents[0]], v.commits[c.parents[1]]
	tree, conflicts, err := merge.Trees(ctx, v.objects, base.tree, ours.tree, theirs.tree)
	var limit *merge.LimitError
	switch {
	case errors.As(err, &limit):
		return v.untrusted(c.hash, fmt.Errorf("is a merge that is too large to verify (%w)", limit))
	case err != nil:
		return err
	case len(conflicts) > 0:
		return v.untrusted(c.hash, fmt.Errorf("resolves a conflict in %.200q without a trusted signature",
			conflicts[0].Path))
	case tree != c.tree:
		return v.untrusted(c.hash, errors.New("differs from the merge of its parents, and has no trusted signature"))
	}
	return nil
}
