package cli

import (
	"context"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// expandRevisions lets users name a Revision by its commit, in full or abbreviated: a name that matches the commit of
// exactly one revision is replaced with that revision's name. Other names are left unchanged.
func expandRevisions(ctx context.Context, c *client, targets []target) error {
	revisionKind := object.KindFor[*object.Revision]().GroupKind()
	var revisions []*object.Revision
	for i, t := range targets {
		if t.kind.GroupKind() != revisionKind || len(t.names) == 0 {
			continue
		}
		if revisions == nil {
			var err error
			if revisions, _, err = list[*object.Revision](ctx, c, "", nil); err != nil {
				return err
			}
		}
		names := make([]string, len(t.names))
		for j, name := range t.names {
			names[j] = revisionName(revisions, name)
		}
		targets[i].names = names
	}
	return nil
}

// revisionName returns the name of the revision whose commit starts with name. If there is not exactly one such
// revision, it returns name unchanged.
func revisionName(revisions []*object.Revision, name string) string {
	if !hashPattern().MatchString(name) {
		return name
	}
	found := ""
	for _, r := range revisions {
		if strings.HasPrefix(r.Spec.Commit, strings.ToLower(name)) {
			if found != "" {
				return name
			}
			found = r.Name
		}
	}
	if found == "" {
		return name
	}
	return found
}
