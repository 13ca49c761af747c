package podcontrol

import (
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// HeldTemplate is like HeldReason for a StatefulSet or DaemonSet, but returns "" unless its template is new. While the
// new template is held back, the controller should continue with the previous template. previous is nil if there is
// none.
func HeldTemplate(r state.Reader, workload object.Object) (reason string, previous *corev1.PodTemplateSpec, err error) {
	reason = HeldReason(r, workload)
	if reason == "" {
		return "", nil, nil
	}
	var last *appsv1.ControllerRevision
	for revision := range state.ListBy(r, tables.RevisionsByOwner, string(workload.GetUID())) {
		if last == nil || revision.Revision > last.Revision {
			last = revision
		}
	}
	if last == nil {
		return reason, nil, nil
	}
	previous, err = object.RevisionTemplate(last)
	if err != nil || SameTemplate(previous, object.KindOf(workload).Workload.Template(workload)) {
		return "", nil, err
	}
	return reason, previous, nil
}
