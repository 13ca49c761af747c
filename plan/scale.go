package plan

import (
	"encoding/json"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	apiequality "k8s.io/apimachinery/pkg/api/equality"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// keepScale sets the replicas of autoscaled workloads. Each keeps its live count, within the bounds of its autoscalers.
// Merge alone would not do: it resets the count when a commit removes replicas in favour of an autoscaler.
func (c *computation) keepScale() {
	autoscalers := map[identity][]*autoscalingv2.HorizontalPodAutoscaler{}
	for i := range c.desired {
		if a, ok := c.desired[i].Object.(*autoscalingv2.HorizontalPodAutoscaler); ok {
			kind, _ := object.ScaleTarget(a)
			id := identity{kind.Resource, state.Key{Namespace: a.Namespace, Name: a.Spec.ScaleTargetRef.Name}}
			autoscalers[id] = append(autoscalers[id], a)
		}
	}
	for i := range c.plan.Changes {
		change := &c.plan.Changes[i]
		id := identity{change.Kind.Resource, change.Key}
		if all := autoscalers[id]; all != nil {
			c.bound(change, all)
			delete(autoscalers, id)
		} else {
			c.takeOverScale(change)
		}
	}
	for id, all := range autoscalers { // the workloads that the commit does not touch; order sorts their changes
		kind, _ := object.ScaleTarget(all[0])
		c.boundUntouched(kind, id.key, all)
	}
}

// bound makes a change keep a workload's replicas, within the bounds of its autoscalers.
func (c *computation) bound(change *Change, autoscalers []*autoscalingv2.HorizontalPodAutoscaler) {
	lowest, highest := object.ScaleBounds(autoscalers...)
	switch change.Action {
	case Create:
		change.After = object.WithReplicas(change.After, lowest)
	case Update, Record:
		live, _ := object.Replicas(change.Before)
		c.setReplicas(change, min(max(live, lowest), highest))
	}
}

// boundUntouched adds a change for a workload whose replicas are outside the new bounds of its autoscalers.
func (c *computation) boundUntouched(kind object.Kind, key state.Key, all []*autoscalingv2.HorizontalPodAutoscaler) {
	if kind.New == nil {
		return // validation rejects such an autoscaler
	}
	live, exists := state.GetKind(c.r, kind, key)
	was, declared := state.Get[*object.Source](c.r, sourceKey(kind, key))
	if !exists || !declared {
		return
	}
	change := Change{
		Action:    Record,
		Kind:      kind,
		Key:       key,
		OldSource: was,
		Before:    live,
	}
	if c.bound(&change, all); change.Action == Update {
		c.plan.Changes = append(c.plan.Changes, change)
	}
}

// takeOverScale applies replicas that a commit declares in place of an autoscaler. Merge misses replicas: 1, because
// that is also the default of the previous declaration.
func (c *computation) takeOverScale(change *Change) {
	if change.Action != Update && change.Action != Record || change.Source == nil || change.OldSource == nil {
		return
	}
	if live, ok := object.Replicas(change.Before); !ok || live == 1 {
		return
	}
	if n := declaredReplicas(change.Source); n != nil && declaredReplicas(change.OldSource) == nil {
		c.setReplicas(change, *n)
	}
}

// declaredReplicas returns the spec.replicas that a manifest sets, or nil if it leaves the field out.
func declaredReplicas(source *object.Source) *int32 {
	var manifest struct{ Spec struct{ Replicas *int32 } }
	if json.Unmarshal(source.Spec.Declared, &manifest) != nil {
		return nil
	}
	return manifest.Spec.Replicas
}

// setReplicas sets the replicas that an existing workload has after a change. If that makes the change necessary or
// unnecessary, it corrects the action and the counts.
func (c *computation) setReplicas(change *Change, replicas int32) {
	after := change.After
	if change.Action == Record {
		after = change.Before
	}
	if planned, _ := object.Replicas(after); planned == replicas {
		return
	}
	after = object.WithReplicas(after, replicas)
	switch {
	case change.Action == Record:
		change.Action, change.After = Update, after
		c.plan.Counts.Untouched--
		c.plan.Counts.Changed++
		if change.moved() {
			c.plan.Counts.Moved--
		}
	case apiequality.Semantic.DeepEqual(change.Before, after):
		change.Action, change.After = Record, nil
		c.plan.Counts.Untouched++
		c.plan.Counts.Changed--
	default:
		change.After = after
	}
}
