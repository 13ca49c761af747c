package statefulset

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// template is a Pod template with the name of the ControllerRevision that stores it. Pods carry that name as a label.
type template struct {
	name string
	spec *corev1.PodTemplateSpec
}

// findRevisions sets r.newest and r.before. It creates the newest template's revision if that is missing.
func (r *rollout) findRevisions() error {
	r.readRevisions()
	data, err := object.RevisionOf(&r.set.Spec.Template)
	if err != nil {
		return fmt.Errorf("encode the template: %w", err)
	}
	newest := r.revisionWith(data)
	if newest == nil {
		newest = r.newRevision(data)
		r.tx.Create(newest)
	} else if last := r.revisions[len(r.revisions)-1]; newest != last { // a rollback
		again := newest.DeepCopy()
		again.Revision = last.Revision + 1
		r.tx.Update(again)
	}
	r.readRevisions()
	r.newest = template{newest.Name, &r.set.Spec.Template}
	r.before = r.newest
	for _, revision := range r.revisions {
		if revision.Name != r.set.Status.CurrentRevision || revision.Name == newest.Name {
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

func (r *rollout) readRevisions() {
	all := state.ListBy(r.tx, tables.RevisionsByOwner, string(r.set.UID))
	r.revisions = slices.SortedStableFunc(all, func(a, b *appsv1.ControllerRevision) int {
		return cmp.Or(cmp.Compare(a.Revision, b.Revision), strings.Compare(a.Name, b.Name))
	})
}

// revisionWith returns the newest revision of the StatefulSet's template, or nil. It compares encodings first: equal
// templates are encoded differently only if another version of Mainstay wrote the revision.
func (r *rollout) revisionWith(data []byte) *appsv1.ControllerRevision {
	for _, revision := range slices.Backward(r.revisions) {
		if bytes.Equal(revision.Data.Raw, data) {
			return revision
		}
	}
	for _, revision := range slices.Backward(r.revisions) {
		spec, err := object.RevisionTemplate(revision)
		if err == nil && podcontrol.SameTemplate(spec, &r.set.Spec.Template) {
			return revision
		}
	}
	return nil
}

// newRevision returns a revision with an unused name. If a name is taken, it counts a collision and tries the next
// hash.
func (r *rollout) newRevision(data []byte) *appsv1.ControllerRevision {
	last := int64(0)
	if n := len(r.revisions); n > 0 {
		last = r.revisions[n-1].Revision
	}
	revision := &appsv1.ControllerRevision{
		ObjectMeta: metav1.ObjectMeta{
			Namespace:   r.set.Namespace,
			Labels:      maps.Clone(r.set.Spec.Template.Labels),
			Annotations: maps.Clone(r.set.Annotations),
			OwnerReferences: []metav1.OwnerReference{
				*metav1.NewControllerRef(r.set, object.KindOf(r.set).GroupVersionKind),
			},
		},
		Data:     runtime.RawExtension{Raw: data},
		Revision: last + 1,
	}
	for {
		hash := podcontrol.TemplateHash(&r.set.Spec.Template, r.status.CollisionCount)
		// The name is also a label value on Pods, and those have a lower length limit than object names.
		revision.Name = r.set.Name[:min(len(r.set.Name), validation.LabelValueMaxLength-1-len(hash))] + "-" + hash
		if _, taken := state.Get[*appsv1.ControllerRevision](r.tx, state.KeyOf(revision)); !taken {
			return revision
		}
		r.status.CollisionCount = new(ptr.Deref(r.status.CollisionCount, 0) + 1)
	}
}

// forgetRevisions deletes the oldest unused revisions beyond revisionHistoryLimit.
func (r *rollout) forgetRevisions() {
	used := map[string]bool{r.newest.name: true, r.before.name: true}
	for pod := range state.ListBy(r.tx, tables.PodsByOwner, string(r.set.UID)) {
		used[revisionOf(pod)] = true
	}
	unused := slices.DeleteFunc(slices.Clone(r.revisions), func(revision *appsv1.ControllerRevision) bool {
		return used[revision.Name]
	})
	kept := int(ptr.Deref(r.set.Spec.RevisionHistoryLimit, 10))
	for _, revision := range unused[:max(len(unused)-kept, 0)] {
		r.tx.Delete(revision)
	}
}
