package plan

import (
	"github.com/mainstay-cluster/mainstay/cluster/reload"
	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// rollOnConfig replaces the Pods of each workload that has opted in and whose configuration the plan changes.
func (c *planner) rollOnConfig() {
	var optedIn []*Desired
	for i := range c.desired {
		d := &c.desired[i]
		if d.Kind.Workload == nil {
			continue
		}
		if reload.IsEnabled(d.Object) {
			optedIn = append(optedIn, d)
		}
	}
	if len(optedIn) == 0 {
		return
	}
	changed, workloadIndex := c.changedConfig()
	isDeferred := upgrade.Deferred(c.reader, upgrade.Reloader)
	for _, d := range optedIn {
		if isDeferred(d.Object) && c.isUnchanged(d) {
			continue
		}
		key := state.KeyOf(d.Object)
		live, exists := state.GetKind(c.reader, d.Kind, key)
		if !exists || !reload.Affects(live, d.Object, changed) {
			continue
		}
		if change := c.changeOf(live, workloadIndex); d.Kind.Kind == "Job" {
			c.rerunJob(d, change)
		} else {
			triggerRollout(change)
		}
	}
}

// changeOf returns the plan's change of a live workload, and adds one if there is none. indexes has the index of each
// workload in the plan.
func (c *planner) changeOf(live object.Object, indexes map[objectID]int) *Change {
	id := objectID{object.KindOf(live).Resource, state.KeyOf(live)}
	if _, planned := indexes[id]; !planned {
		indexes[id] = len(c.plan.Changes)
		c.plan.Changes = append(c.plan.Changes, c.noChange(live))
	}
	return &c.plan.Changes[indexes[id]]
}

// noChange returns a change that leaves a live object as it is.
func (c *planner) noChange(live object.Object) Change {
	return Change{
		Action:    Record,
		Kind:      object.KindOf(live),
		Key:       state.KeyOf(live),
		OldSource: tables.SourceOf(c.reader, live),
		Before:    live,
	}
}

// changedConfig returns the ConfigMaps and Secrets that the plan changes, by kind/namespace/name, and the index of each
// workload in the plan.
func (c *planner) changedConfig() (changed map[string]reload.Change, workloads map[objectID]int) {
	changed = map[string]reload.Change{}
	workloads = map[objectID]int{}
	for i := range c.plan.Changes {
		change := &c.plan.Changes[i]
		if change.Kind.Workload != nil {
			workloads[objectID{change.Kind.Resource, change.Key}] = i
		}
		kind := change.Kind.Kind
		if kind != "ConfigMap" && kind != "Secret" || change.Action == Record {
			continue
		}
		before := change.Before
		if change.Action == Create {
			before = retainedObject(c.reader, change.After)
		}
		if before == nil && change.After == nil {
			continue // it was already missing
		}
		if change.Action == Create && before != nil && change.desired.NotCompared {
			continue // a retained Secret is not compared either
		}
		ref := podspec.Reference{Kind: kind, Name: change.Key.Name}
		changed[ref.ObjectKey(change.Key.Namespace)] = reload.ChangeOf(before, change.After)
	}
	c.addExternalChanges(changed)
	return changed, workloads
}

// triggerRollout triggers a rollout of a workload by incrementing an annotation of its Pod template.
func triggerRollout(change *Change) {
	if change.Action == Record {
		change.Action, change.After = Update, change.Before
	}
	if change.Action != Update {
		return // the workload is being deleted
	}
	change.After = reload.Trigger(change.After)
}
