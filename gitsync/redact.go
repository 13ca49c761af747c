package gitsync

import (
	"context"
	"regexp"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// leakedValuePattern matches error messages in which older versions of Mainstay echoed an unquoted value that begins
// with * or !. Such a value is usually a password, and Revisions store the message.
var leakedValuePattern = regexp.MustCompile(`^(alias \*.* (has no anchor|stands inside)|tag .* is not known)`)

const redactedMessage = "begins with * or !, which YAML takes for an alias or a tag: put text in quotes"

// redactOldRevisions replaces the messages that match leakedValuePattern in stored Revisions. It writes nothing if no
// message matches.
func (e *syncEnv) redactOldRevisions(ctx context.Context) error {
	return e.store.Mutate(ctx, func(tx *state.Txn) {
		for _, rev := range slices.Collect(state.List[*object.Revision](tx, "")) {
			if !slices.ContainsFunc(rev.Status.Problems, leaksValue) {
				continue
			}
			clean := rev.DeepCopy()
			for i := range clean.Status.Problems {
				if leaksValue(clean.Status.Problems[i]) {
					clean.Status.Problems[i].Message = redactedMessage
				}
			}
			tx.Require(rev)
			tx.SetStatus(clean)
		}
	})
}

func leaksValue(p object.Problem) bool { return leakedValuePattern.MatchString(p.Message) }
