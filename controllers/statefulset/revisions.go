package statefulset

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
)

// template is a Pod template with the name of the ControllerRevision that stores it. Pods carry that name as a label.
type template struct {
	name string
	spec *corev1.PodTemplateSpec
}

// findRevisions sets r.history, r.newest and r.before. It creates the newest template's revision if that is missing.
func (r *rollout) findRevisions() (err error) {
	r.history, err = podcontrol.RecordTemplate(r.tx, r.set, r.status.CollisionCount)
	if err != nil {
		return err
	}
	r.status.CollisionCount = r.history.Collisions
	r.newest = template{r.history.Newest, &r.set.Spec.Template}
	r.before = r.newest
	for _, revision := range r.history.Revisions {
		if revision.Name != r.set.Status.CurrentRevision || revision.Name == r.newest.name {
			continue
		}
		spec, err := object.RevisionTemplate(revision)
		if err != nil {
			return err
		}
		r.before = template{revision.Name, spec}
	}
	return nil
}

// forgetRevisions deletes the oldest unused revisions beyond revisionHistoryLimit.
func (r *rollout) forgetRevisions() { r.history.Prune(r.set.Spec.RevisionHistoryLimit, r.before.name) }
