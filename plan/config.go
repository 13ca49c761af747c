package plan

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"

	"maps"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/upgrade"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// configData is the data of a ConfigMap or Secret before and after a plan. A map is nil if the object does not exist.
type configData struct {
	before, after map[string]string
	kind          string
	key           state.Key
	annotations   map[string]string
}

// configDataOf returns the change of a ConfigMap or Secret. Either before or after may be nil.
func configDataOf(before, after object.Object) configData {
	newest := cmp.Or(after, before)
	return configData{
		before:      dataOf(before),
		after:       dataOf(after),
		kind:        object.KindOf(newest).Kind,
		key:         state.KeyOf(newest),
		annotations: newest.GetAnnotations(),
	}
}

// rollOnConfig replaces the Pods of each workload that has opted in and whose configuration the plan changes.
func (c *planner) rollOnConfig() {
	var optedIn []*Desired
	for i := range c.desired {
		d := &c.desired[i]
		if d.Kind.Workload == nil {
			continue
		}
		if _, ok := rollPolicyOf(d.Object); ok {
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
		if !exists || !usesChangedConfig(live, d.Object, changed) {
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
func (c *planner) changedConfig() (changed map[string]configData, workloads map[objectID]int) {
	changed = map[string]configData{}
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
		changed[ref.ObjectKey(change.Key.Namespace)] = configDataOf(before, change.After)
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
	change.After = withConfigChange(change.After)
}

// withConfigChange returns a copy of a workload that counts one more change of its configuration.
func withConfigChange(workload object.Object) object.Object {
	workload = workload.DeepCopyObject().(object.Object)
	template := object.KindOf(workload).Workload.Template(workload)
	object.SetConfigChanges(template, object.ConfigChanges(template.Annotations)+1)
	return workload
}

// usesChangedConfig reports whether the changes affect the environment or files of a workload's containers. It ignores
// a new object if the same commit also adds the reference to that object, as with a generated ConfigMap that gets a new
// name. In that case the Pod template changes anyway. Ignoring the object also keeps the old Pods up to date if the
// commit is reverted.
func usesChangedConfig(live, declared object.Object, changed map[string]configData) bool {
	policy, ok := rollPolicyOf(declared)
	if !ok {
		return false
	}
	previous, _ := object.PodSpec(live)
	spec, _ := object.PodSpec(declared)
	for ref := range podspec.References(spec) {
		data, affected := changed[ref.ObjectKey(live.GetNamespace())]
		affected = affected && policy.followsUsed(data)
		if affected && !ref.KeysOnly && data.differs(ref.Key) && (data.before != nil || refersTo(previous, ref)) {
			return true
		}
	}
	if policy.always {
		return false
	}
	for _, data := range changed {
		isUpdate := data.key.Namespace == live.GetNamespace() && data.before != nil && data.after != nil
		if isUpdate && data.differs("") && policy.names(data) {
			return true
		}
	}
	return false
}

// refersTo reports whether a spec refers to the same object as ref.
func refersTo(spec *corev1.PodSpec, ref podspec.Reference) bool {
	for other := range podspec.References(spec) {
		if other.Kind == ref.Kind && other.Name == ref.Name {
			return true
		}
	}
	return false
}

// differs reports whether the value of key has changed, or any value if key is "".
func (c configData) differs(key string) bool {
	if key == "" {
		return !maps.Equal(c.before, c.after)
	}
	before, had := c.before[key]
	after, has := c.after[key]
	return had != has || before != after
}

func dataOf(obj object.Object) map[string]string {
	if obj == nil {
		return nil
	}
	data := map[string]string{}
	switch o := obj.(type) {
	case *corev1.ConfigMap:
		for key, value := range o.BinaryData {
			data[key] = string(value)
		}
		maps.Copy(data, o.Data)
	case *corev1.Secret:
		for key, value := range o.Data {
			data[key] = string(value)
		}
	}
	return data
}
