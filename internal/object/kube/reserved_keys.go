package kube

import (
	"maps"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// dropReservedKeys removes from both objects the labels and annotations under reservedPrefix that an update does not
// change. The cluster writes such keys into declared objects and their templates, and those keys must not cause a
// commit to be rejected.
func dropReservedKeys(obj, old object.Object) {
	dropReservedKeysOf(obj, old)
	if workload := object.KindOf(obj).Workload; workload != nil {
		dropReservedKeysOf(workload.Template(obj), workload.Template(old))
	}
}

func dropReservedKeysOf(obj, old metav1.Object) {
	dropUnchanged(obj.GetLabels(), old.GetLabels())
	dropUnchanged(obj.GetAnnotations(), old.GetAnnotations())
}

func dropUnchanged(keys, old map[string]string) {
	maps.DeleteFunc(keys, func(key, value string) bool {
		oldValue, existed := old[key]
		drop := existed && oldValue == value && isReservedKey(key)
		if drop {
			delete(old, key)
		}
		return drop
	})
}
