package plan

import (
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// content is the data of a ConfigMap or Secret before and after a plan. A map is empty if the object does not exist.
type content struct{ before, after map[string]string }

// rollOnConfig triggers a rollout of each Deployment that has opted in and whose configuration the plan changes.
func (c *computation) rollOnConfig() {
	var optedIn []*Desired
	for i := range c.desired {
		d, ok := c.desired[i].Object.(*appsv1.Deployment)
		if ok && d.Annotations[object.RollOnConfigAnnotation] == "true" {
			optedIn = append(optedIn, &c.desired[i])
		}
	}
	if len(optedIn) == 0 {
		return
	}
	changed, places := c.changedConfig()
	for _, d := range optedIn {
		key := state.KeyOf(d.Object)
		live, exists := state.Get[*appsv1.Deployment](c.r, key)
		if !exists || !usesChangedConfig(live.Namespace, &live.Spec.Template.Spec, changed) {
			continue
		}
		at, planned := places[key]
		if !planned {
			at = len(c.plan.Changes)
			was, _ := state.Get[*object.Source](c.r, sourceKey(d.Kind, key))
			c.plan.Changes = append(c.plan.Changes, Change{
				Action:    Record,
				Kind:      d.Kind,
				Key:       key,
				OldSource: was,
				Before:    live,
			})
		}
		c.roll(&c.plan.Changes[at])
	}
}

// changedConfig returns the ConfigMaps and Secrets that the plan changes, by kind/namespace/name, and the index of each
// Deployment in the plan.
func (c *computation) changedConfig() (changed map[string]content, deployments map[state.Key]int) {
	changed = map[string]content{}
	deployments = map[state.Key]int{}
	for i := range c.plan.Changes {
		change := &c.plan.Changes[i]
		switch change.Kind.Kind {
		case "Deployment":
			deployments[change.Key] = i
		case "ConfigMap", "Secret":
			ref := object.Reference{Kind: change.Kind.Kind, Name: change.Key.Name}
			if change.Action != Record {
				changed[ref.In(change.Key.Namespace)] = content{dataOf(change.Before), dataOf(change.After)}
			}
		}
	}
	return changed, deployments
}

// roll triggers a rollout of a Deployment by incrementing an annotation of its Pod template.
func (c *computation) roll(change *Change) {
	if change.Action == Record {
		change.Action = Update
		change.After = change.Before
		c.plan.Counts.Untouched--
		c.plan.Counts.Changed++
		if change.moved() {
			c.plan.Counts.Moved--
		}
	}
	if change.Action != Update {
		return // the Deployment is being deleted
	}
	after := change.After.DeepCopyObject().(*appsv1.Deployment)
	object.SetConfigChanges(&after.Spec.Template, object.ConfigChanges(after.Spec.Template.Annotations)+1)
	change.After = after
}

// usesChangedConfig reports whether the changes affect the environment or files of a Pod's containers.
func usesChangedConfig(namespace string, spec *corev1.PodSpec, changed map[string]content) bool {
	for ref := range object.References(spec) {
		data, affected := changed[ref.In(namespace)]
		if affected && !ref.Partly && data.differs(ref.Key) {
			return true
		}
	}
	return false
}

// differs reports whether the value of key has changed, or any value if key is "".
func (c content) differs(key string) bool {
	if key != "" {
		before, had := c.before[key]
		after, has := c.after[key]
		return had != has || before != after
	}
	for key := range c.before {
		if c.differs(key) {
			return true
		}
	}
	return len(c.before) != len(c.after)
}

func dataOf(obj object.Object) map[string]string {
	data := map[string]string{}
	switch o := obj.(type) {
	case *corev1.ConfigMap:
		for key, value := range o.BinaryData {
			data[key] = string(value)
		}
		for key, value := range o.Data {
			data[key] = value
		}
	case *corev1.Secret:
		for key, value := range o.Data {
			data[key] = string(value)
		}
	}
	return data
}
