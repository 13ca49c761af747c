package rescue

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/json"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// NeedsNewTarget reports whether a restore is reading from a backup target, or with credentials, that a rollback would
// replace.
func NeedsNewTarget(r state.Reader) bool {
	if tables.Backups(r) == nil || !hasNewTarget(r) && !hasNewCredentials(r) {
		return false
	}
	isReading := func(task *object.VolumeTask) bool {
		return task.Spec.Type == object.TaskRestore && task.Status.Error == ""
	}
	return slices.ContainsFunc(slices.Collect(state.List[*object.VolumeTask](r, "")), isReading)
}

func hasNewTarget(r state.Reader) bool {
	cluster := tables.Cluster(r)
	key := tables.SourceKey(object.KindOf(cluster), state.KeyOf(cluster))
	lastGood, hasChanged := state.Get[*object.LastGood](r, key)
	if !hasChanged {
		return false
	}
	var old object.Cluster
	if json.Unmarshal(lastGood.Spec.Declared, &old) != nil || old.Spec.Backups == nil {
		return true
	}
	before, now := old.Spec.Backups, tables.Backups(r)
	return before.Repository != now.Repository || !ptr.Equal(before.SecretRef, now.SecretRef)
}

func hasNewCredentials(r state.Reader) bool {
	ref := tables.Backups(r).SecretRef
	if ref == nil {
		return false
	}
	key := tables.SourceKey(object.KindOf(&corev1.Secret{}), state.Key{Namespace: ref.Namespace, Name: ref.Name})
	_, hasChanged := state.Get[*object.LastGood](r, key)
	return hasChanged
}
