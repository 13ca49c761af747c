// Package reload decides which workloads get new Pods when a ConfigMap or Secret changes, whether a commit or a
// controller changes it. It also reads the annotations of Stakater's Reloader. Start at Affects.
package reload

import (
	"cmp"
	"maps"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Change is the data of a ConfigMap or Secret before and after it changes. A map is nil if there is no object.
type Change struct {
	before, after map[string]string
	kind          string
	key           state.Key
	annotations   map[string]string
}

// ChangeOf returns the change of a ConfigMap or Secret. Either before or after may be nil.
func ChangeOf(before, after object.Object) Change {
	newest := cmp.Or(after, before)
	return Change{
		before:      DataOf(before),
		after:       DataOf(after),
		kind:        object.KindOf(newest).Kind,
		key:         state.KeyOf(newest),
		annotations: newest.GetAnnotations(),
	}
}

// Trigger returns a copy of a workload that counts one more change of its configuration.
func Trigger(workload object.Object) object.Object {
	workload = workload.DeepCopyObject().(object.Object)
	template := object.KindOf(workload).Workload.Template(workload)
	object.SetConfigChanges(template, object.ConfigChanges(template.Annotations)+1)
	return workload
}

// Affects reports whether the changes affect the environment or files of a workload's containers. It ignores
// a new object if the same commit also adds the reference to that object, as with a generated ConfigMap that gets a new
// name. In that case the Pod template changes anyway. Ignoring the object also keeps the old Pods up to date if the
// commit is reverted.
func Affects(live, declared object.Object, changed map[string]Change) bool {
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
func (c Change) differs(key string) bool {
	if key == "" {
		return !maps.Equal(c.before, c.after)
	}
	before, had := c.before[key]
	after, has := c.after[key]
	return had != has || before != after
}

// DataOf returns the entries of a ConfigMap or Secret, or nil if obj is nil.
func DataOf(obj object.Object) map[string]string {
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

// OnSecretChange triggers the same rollouts as a commit that makes this change to a Secret. Either before or after
// may be nil. It reports whether the data differs.
func OnSecretChange(tx *state.Txn, before, after *corev1.Secret) bool {
	var old, current object.Object
	if before != nil {
		old = before
	}
	if after != nil {
		current = after
	}
	if old == nil && current == nil {
		return false
	}
	data := ChangeOf(old, current)
	if maps.Equal(data.before, data.after) {
		return false
	}
	secret := cmp.Or(after, before)
	changed := map[string]Change{SecretID(state.KeyOf(secret)): data}
	isDeferred := upgrade.Deferred(tx, upgrade.Reloader)
	var rolled []object.Object
	for _, kind := range object.Workloads() {
		for live := range state.ListKind(tx, kind, secret.Namespace) {
			if !IsEnabled(live) || isDeferred(live) {
				continue
			}
			if tables.IsDeclared(tx, live) && Affects(live, live, changed) {
				rolled = append(rolled, Trigger(live))
			}
		}
	}
	for _, workload := range rolled {
		tx.Update(workload)
	}
	return true
}

// SecretID returns the key of a Secret in the changes that Affects reads.
func SecretID(key state.Key) string {
	return podspec.Reference{Kind: "Secret", Name: key.Name}.ObjectKey(key.Namespace)
}
