package review

import (
	"context"
	"fmt"
	"slices"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/state"
)

// maxConfirmations limits what pull requests can add to a Revision.
const maxConfirmations = 50

// baseKey returns the key of the Revision of the branch's head.
func (in planInputs) baseKey() state.Key {
	return state.Key{Name: object.RevisionName(in.submodule, in.commit.String())}
}

// recordConfirmation stores the confirmations of a review for the merge, in place of the pull request's earlier ones.
// If they cannot be stored, it moves them to the review's Trailers.
func (r *reviewer) recordConfirmation(ctx context.Context, inputs planInputs, t task, review *Review) error {
	confirmation := trailer.Confirmation{
		Pull:     t.Number,
		Trailers: review.Confirmations,
		Tree:     review.mergedTree,
		Active:   inputs.revision,
		Signed:   review.Signed,
		// Anyone can open a pull request with the files that the next commit will probably have, such as a revert.
		NeedsNumber: t.isFromFork() || review.mergedTree == review.baseTree,
	}
	isTrusted := review.Signed || !review.Verifies
	counts := t.Number > 0 && len(review.Confirmations) > 0 && isTrusted && !review.Behind
	var stored bool
	err := r.editConfirmations(ctx, inputs, func(all []trailer.Confirmation) []trailer.Confirmation {
		all = slices.DeleteFunc(all, func(c trailer.Confirmation) bool { return c.Pull == t.Number })
		stored = counts && len(all) < maxConfirmations
		if stored {
			all = append(all, confirmation)
		}
		return all
	})
	if !stored {
		review.Trailers = slices.Concat(review.Confirmations, review.Trailers)
		review.Confirmations = nil
	}
	return err
}

// dropConfirmations deletes the confirmations of pull requests that were closed or retargeted, but not merged.
func (r *reviewer) dropConfirmations(ctx context.Context, inputs planInputs, open []forge.Pull) error {
	isWithdrawn := func(c trailer.Confirmation) bool {
		return !slices.ContainsFunc(open, func(p forge.Pull) bool {
			return p.Number == c.Pull && p.Target == inputs.branch
		})
	}
	base, _ := state.Get[*object.Revision](r.store.View(), inputs.baseKey())
	if !slices.ContainsFunc(trailer.Confirmations(base), isWithdrawn) {
		return nil
	}
	// A merge also closes its pull request, and may have happened since the branch was polled.
	head, _, err := r.pulls.Poll(ctx, inputs.branch, nil)
	if err != nil || head != inputs.commit {
		return err
	}
	return r.editConfirmations(ctx, inputs, func(all []trailer.Confirmation) []trailer.Confirmation {
		return slices.DeleteFunc(all, isWithdrawn)
	})
}

// editConfirmations changes the confirmations in the Revision of the branch's head, if that exists.
func (r *reviewer) editConfirmations(
	ctx context.Context, inputs planInputs, edit func([]trailer.Confirmation) []trailer.Confirmation,
) error {
	err := r.store.Mutate(ctx, func(tx *state.Txn) {
		state.Edit(tx, inputs.baseKey(), func(base *object.Revision) {
			trailer.SetConfirmations(base, edit(trailer.Confirmations(base)))
		})
	})
	if err != nil {
		return fmt.Errorf("record confirmed pull requests: %w", err)
	}
	return nil
}
