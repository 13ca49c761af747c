package plan

import (
	"maps"
	"slices"

	apiequality "k8s.io/apimachinery/pkg/api/equality"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// rollDependents triggers a rollout of each workload that has a dependency with the option restart, if the plan
// replaces the Pods of that dependency.
func (c *planner) rollDependents() {
	dependents := c.restartingDependents()
	if len(dependents) == 0 {
		return
	}
	_, indexes := c.changedConfig()
	var replaced []objectID
	for i := range c.plan.Changes {
		if change := &c.plan.Changes[i]; change.hasNewTemplate() {
			replaced = append(replaced, objectID{change.Kind.Resource, change.Key})
		}
	}
	for i := 0; i < len(replaced); i++ {
		for _, live := range dependents[replaced[i]] {
			if change := c.changeOf(live, indexes); !change.hasNewTemplate() {
				triggerRollout(change)
				replaced = append(replaced, objectID{change.Kind.Resource, change.Key})
			}
		}
		delete(dependents, replaced[i])
	}
}

// restartingDependents returns the live workloads that restart with each workload.
func (c *planner) restartingDependents() map[objectID][]object.Object {
	dependents := map[objectID][]object.Object{}
	for i := range c.desired {
		d := &c.desired[i]
		if !slices.Contains(object.RollingKinds(), d.Kind.Kind) {
			continue
		}
		for _, dependency := range object.OrderOf(d.Object).Dependencies() {
			kind, _ := object.ByName(dependency.Kind)
			key := state.KeyOf(d.Object)
			if live, exists := state.GetKind(c.reader, d.Kind, key); exists && dependency.Restart {
				id := objectID{kind.Resource, state.Key{Namespace: key.Namespace, Name: dependency.Name}}
				dependents[id] = append(dependents[id], live)
			}
		}
	}
	return dependents
}

// rerunOnNewVolumes runs each one-off Compose service again that depends, also indirectly, on a service that gets
// another volume. What it has set up there, such as a schema, is not on the new one.
func (c *planner) rerunOnNewVolumes() {
	var affected []objectID
	for i := range c.plan.Changes {
		if change := &c.plan.Changes[i]; change.hasNewVolumes() {
			affected = append(affected, objectID{change.Kind.Resource, change.Key})
		}
	}
	if len(affected) == 0 {
		return
	}
	_, indexes := c.changedConfig()
	dependents := c.composeDependents()
	for i := 0; i < len(affected); i++ {
		for _, d := range dependents[affected[i]] {
			key := state.KeyOf(d.Object)
			affected = append(affected, objectID{d.Kind.Resource, key})
			if live, exists := state.GetKind(c.reader, d.Kind, key); exists && d.Kind.Kind == "Job" {
				c.rerunJob(d, c.changeOf(live, indexes))
			}
		}
		delete(dependents, affected[i])
	}
}

// composeDependents returns the declared Compose workloads that depend on each workload.
func (c *planner) composeDependents() map[objectID][]*Desired {
	dependents := map[objectID][]*Desired{}
	for i := range c.desired {
		d := &c.desired[i]
		if d.Kind.Workload == nil || d.Object.GetLabels()[object.ComposeProjectLabel] == "" {
			continue
		}
		for _, dependency := range object.OrderOf(d.Object).Dependencies() {
			kind, _ := object.ByName(dependency.Kind)
			id := objectID{kind.Resource, state.Key{Namespace: d.Object.GetNamespace(), Name: dependency.Name}}
			dependents[id] = append(dependents[id], d)
		}
	}
	return dependents
}

// hasNewVolumes reports whether the change makes an existing Compose service keep data in other places.
func (c *Change) hasNewVolumes() bool {
	if !isOfProject(c.Before) || !isOfProject(c.After) {
		return false
	}
	for name, after := range containersOf(c.After) {
		for oldName, before := range containersOf(c.Before) {
			if oldName == name && !maps.Equal(before.dataLocations(), after.dataLocations()) {
				return true
			}
		}
	}
	return false
}

// hasNewTemplate reports whether the change gives an existing workload other Pods.
func (c *Change) hasNewTemplate() bool {
	w := c.Kind.Workload
	switch {
	case w == nil || c.Before == nil || c.After == nil:
		return false
	case c.Kind.Kind == "Job":
		return c.Action == Replace
	}
	return !apiequality.Semantic.DeepEqual(w.Template(c.Before), w.Template(c.After))
}
