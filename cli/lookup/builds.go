package lookup

import (
	"context"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// FailedBuilds returns the Builds that have failed in the commit whose hash begins with commit, as far as the user may
// list them. namespace is "" for all.
func FailedBuilds(ctx context.Context, c *client.Client, namespace, commit string) []*object.Build {
	ctx = client.WithOptionalReads(ctx)
	all, _, err := client.List[*object.Build](ctx, c, namespace, nil)
	if client.IsForbidden(err) && namespace == "" {
		all, _, _ = client.List[*object.Build](ctx, c, c.Namespace, nil) // the caller does without them
	}
	return slices.DeleteFunc(all, func(b *object.Build) bool {
		return b.Status.Phase != object.BuildFailed || !strings.HasPrefix(b.Spec.Commit, strings.ToLower(commit))
	})
}
