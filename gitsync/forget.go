package gitsync

import (
	"context"
	"regexp"
	"slices"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// quoting matches error messages in which older versions of Mainstay echoed an unquoted value that begins with * or !.
// Such a value is usually a password, and Revisions store the message.
var quoting = regexp.MustCompile(`^(alias \*.* (has no anchor|stands inside)|tag .* is not known)`)

const withoutValue = "begins with * or !, which YAML takes for an alias or a tag: put text in quotes"

// removeQuotedValues removes such values from the Revisions of older versions. It writes nothing if there are none.
func (f *follower) removeQuotedValues(ctx context.Context) error {
	if len(quotingRevisions(f.store.View())) == 0 {
		return nil
	}
	_, err := f.store.Update(ctx, func(tx *state.Txn) error {
		for _, rev := range quotingRevisions(tx) {
			clean := rev.DeepCopy()
			for i := range clean.Status.Problems {
				if quotes(clean.Status.Problems[i]) {
					clean.Status.Problems[i].Message = withoutValue
				}
			}
			tx.Require(rev)
			tx.SetStatus(clean)
		}
		return nil
	})
	return err
}

// quotingRevisions returns the Revisions with a message that repeats a value.
func quotingRevisions(r state.Reader) (found []*object.Revision) {
	for rev := range state.List[*object.Revision](r, "") {
		if slices.ContainsFunc(rev.Status.Problems, quotes) {
			found = append(found, rev)
		}
	}
	return found
}

func quotes(p object.Problem) bool { return quoting.MatchString(p.Message) }
