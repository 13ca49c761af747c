package statefulset

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// revisionTemplate is a Pod template with the name of the ControllerRevision that stores it. Pods carry that name as a
// label.
type revisionTemplate struct {
	name string
	spec *corev1.PodTemplateSpec
}

// findRevisions sets r.history, r.updateRevision and r.currentRevision. It creates the newest template's revision if
// that is missing.
func (r *statefulSetSync) findRevisions() (err error) {
	r.history, err = podcontrol.RecordTemplate(r.Tx, r.set, r.status.CollisionCount)
	if err != nil {
		return err
	}
	r.status.CollisionCount = r.history.Collisions
	r.updateRevision = revisionTemplate{r.history.Newest, &r.set.Spec.Template}
	r.currentRevision = r.updateRevision
	for _, revision := range r.history.Revisions {
		if revision.Name != r.set.Status.CurrentRevision || revision.Name == r.updateRevision.name {
			continue
		}
		spec, err := object.RevisionTemplate(revision)
		if err != nil {
			return err
		}
		r.currentRevision = revisionTemplate{revision.Name, spec}
	}
	return nil
}
