package load

import (
	"context"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/policy"
)

// hiddenProblems returns what the checks would also find, if the unreadable parts of a tree declared nothing and its
// invalid objects were gone. Without them, one broken application would make all others look fine.
func (l *Loader) hiddenProblems(ctx context.Context, t manifest.Decoded, r *result) ([]object.Problem, error) {
	if t.Partial {
		return nil, nil
	}
	readable := r
	if r.resolved.Unparsed.All {
		var err error
		if readable, err = l.check(ctx, t.Readable()); err != nil {
			return nil, err
		}
	}
	hidden := slices.Clone(readable.Problems)
	if len(r.Problems) > 0 {
		invalid := sets.New[string]()
		for _, p := range readable.Problems {
			invalid.Insert(p.Object)
		}
		valid := slices.DeleteFunc(slices.Clone(readable.Objects), func(d decode.Located) bool {
			return invalid.Has(d.Title())
		})
		found, err := l.Policies().CheckTree(ctx, policy.Tree{Objects: valid})
		if err != nil {
			return nil, err
		}
		violations, _ := policyProblems(found)
		hidden = append(hidden, violations...)
	}
	return slices.DeleteFunc(hidden, sets.New(r.Problems...).Has), nil
}
