package plan

import (
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// ComputeOne returns the change that Compute would plan for one object. others holds the repository's other
// declarations; they are needed for autoscalers and Pod defaults. The action is Record if the object would stay as it
// is. Checks that look at the rest of the cluster, such as quotas, are skipped.
func ComputeOne(d Desired, others []*object.Source, rules Rules, r state.Reader) (Change, []object.Problem) {
	recorded, problems := RecordedDeclarations(others, rules)
	c := &planner{rules: rules, reader: r, desired: append(recorded, d), problems: problems}
	one := []Desired{d}
	live := liveObjects(one, r)[0]
	c.planObject(&d, SourcesOf(one, r)[0], live)
	if len(c.problems) > 0 {
		return Change{}, c.problems
	}
	c.preserveAutoscaledReplicas()
	c.admit() // only for the defaults; any problems that it adds are ignored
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

// RecordedDeclarations returns the declarations that Sources record, and the problems of those that cannot be decoded.
func RecordedDeclarations(sources []*object.Source, rules Rules) ([]Desired, []object.Problem) {
	c := &planner{rules: rules}
	for _, source := range sources {
		c.addRecordedDeclaration(source.Namespace, &source.Spec)
	}
	return c.desired, c.problems
}
