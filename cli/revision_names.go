package cli

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// expandRevisions lets users name a Revision by its commit, in full or abbreviated: a name that matches the commit of
// exactly one revision is replaced with that revision's name. Other names are left unchanged.
func expandRevisions(ctx context.Context, c *client, targets []target) error {
	for _, t := range targets {
		if t.kind.GroupKind() != object.KindFor[*object.Revision]().GroupKind() || len(t.names) == 0 {
			continue
		}
		revisions, _, err := list[*object.Revision](ctx, c, "", nil)
		if err != nil {
			return err
		}
		for i, name := range t.names {
			if found := revisionsOfCommit(slices.Values(revisions), name); isHash(name) && len(found) == 1 {
				t.names[i] = found[0].Name
			}
		}
	}
	return nil
}

// revisionsOfCommit returns the revisions whose commit begins with a hash, sorted by name.
func revisionsOfCommit(revisions iter.Seq[*object.Revision], hash string) []*object.Revision {
	all := slices.SortedFunc(revisions, func(a, b *object.Revision) int { return cmp.Compare(a.Name, b.Name) })
	return slices.DeleteFunc(all, func(r *object.Revision) bool {
		return !strings.HasPrefix(r.Spec.Commit, strings.ToLower(hash))
	})
}

// isHash reports whether text is a full or abbreviated commit hash.
func isHash(text string) bool {
	return len(text) >= 4 && len(text) <= 64 && strings.Trim(text, "0123456789abcdefABCDEF") == ""
}
