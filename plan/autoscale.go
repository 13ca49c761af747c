package plan

import (
	"encoding/json"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	apiequality "k8s.io/apimachinery/pkg/api/equality"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// preserveAutoscaledReplicas sets the replicas of autoscaled workloads. Each workload keeps its live replica count,
// within the bounds of its autoscalers. Merge alone would reset the count when a commit removes spec.replicas and adds
// an autoscaler.
func (c *planner) preserveAutoscaledReplicas() {
	autoscalers := map[objectID][]*autoscalingv2.HorizontalPodAutoscaler{}
	for i := range c.desired {
		if a, ok := c.desired[i].Object.(*autoscalingv2.HorizontalPodAutoscaler); ok {
			kind, _ := object.ScaleTarget(a)
			id := objectID{kind.Resource, state.Key{Namespace: a.Namespace, Name: a.Spec.ScaleTargetRef.Name}}
			autoscalers[id] = append(autoscalers[id], a)
		}
	}
	for i := range c.plan.Changes {
		change := &c.plan.Changes[i]
		id := objectID{change.Kind.Resource, change.Key}
		if hpas := autoscalers[id]; hpas != nil {
			clampReplicas(change, hpas)
			delete(autoscalers, id)
		} else {
			applyDeclaredReplicas(change)
		}
	}
	for id, hpas := range autoscalers { // the workloads that the commit does not touch; sortChanges orders them later
		kind, _ := object.ScaleTarget(hpas[0])
		c.clampUnchangedWorkload(kind, id.key, hpas)
	}
}

// clampReplicas makes a change keep a workload's replicas, within the bounds of its autoscalers.
func clampReplicas(change *Change, autoscalers []*autoscalingv2.HorizontalPodAutoscaler) {
	minReplicas, maxReplicas := object.ScaleBounds(autoscalers...)
	switch change.Action {
	case Create:
		change.After = object.WithReplicas(change.After, minReplicas)
	case Update, Record:
		live, _ := object.Replicas(change.Before)
		setReplicas(change, min(max(live, minReplicas), maxReplicas))
	}
}

// clampUnchangedWorkload adds a change for a workload whose replicas are outside the new bounds of its autoscalers.
func (c *planner) clampUnchangedWorkload(
	kind object.Kind, key state.Key, autoscalers []*autoscalingv2.HorizontalPodAutoscaler,
) {
	if kind.New == nil {
		return // validation rejects such an autoscaler
	}
	live, exists := state.GetKind(c.reader, kind, key)
	if !exists || !tables.IsDeclared(c.reader, live) {
		return
	}
	change := c.noChange(live)
	clampReplicas(&change, autoscalers)
	if change.Action == Update {
		c.plan.Changes = append(c.plan.Changes, change)
	}
}

// applyDeclaredReplicas handles a commit that replaces an autoscaler with an explicit spec.replicas. Merge would not
// see "replicas: 1" as a change, because the previous declaration defaulted to 1.
func applyDeclaredReplicas(change *Change) {
	if change.Action != Update && change.Action != Record || change.Source == nil || change.OldSource == nil {
		return
	}
	if live, ok := object.Replicas(change.Before); !ok || live == 1 {
		return
	}
	if n := declaredReplicas(change.Source); n != nil && declaredReplicas(change.OldSource) == nil {
		setReplicas(change, *n)
	}
}

// declaredReplicas returns the spec.replicas that a manifest sets, or nil if it omits the field.
func declaredReplicas(source *object.Source) *int32 {
	var manifest struct{ Spec struct{ Replicas *int32 } }
	if json.Unmarshal(source.Spec.Declared, &manifest) != nil {
		return nil
	}
	return manifest.Spec.Replicas
}

// setReplicas sets the replicas that an existing workload has after a change. The new count can turn a Record into an
// Update, or the reverse.
func setReplicas(change *Change, replicas int32) {
	after := change.After
	if change.Action == Record {
		after = change.Before
	}
	if planned, _ := object.Replicas(after); planned == replicas {
		return
	}
	after = object.WithReplicas(after, replicas)
	change.Action, change.After = Update, after
	if apiequality.Semantic.DeepEqual(change.Before, after) {
		change.Action, change.After = Record, nil
	}
}
