package plan

import (
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// ComputeOne returns what Compute would do to one object if the repository also held the declarations of others. These
// matter for autoscalers and for the defaults of Pods. The action is Record if the object would stay as it is. Checks
// that look at the rest of the cluster, such as quotas, are left out.
func ComputeOne(d Desired, others []*object.Source, rules Rules, r state.Reader) (Change, []object.Problem) {
	c := &computation{rules: rules, r: r}
	for _, source := range others {
		c.declare(source.Namespace, &source.Spec)
	}
	c.desired = append(c.desired, d)
	one := []Desired{d}
	live := liveObjects(one, r)[0]
	c.decide(&d, Known(one, r)[0], live)
	if len(c.problems) > 0 {
		return Change{}, c.problems
	}
	c.keepScale()
	c.admit() // its problems are those of the checks that are left out
	key := state.KeyOf(d.Object)
	for _, change := range c.plan.Changes {
		if change.Kind.GroupKind() == d.Kind.GroupKind() && change.Key == key {
			return change, nil
		}
	}
	return Change{
		Action: Record,
		Kind:   d.Kind,
		Key:    key,
		Before: live,
	}, nil
}
