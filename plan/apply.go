package plan

import (
	"bytes"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/volumes"
)

// Commit is the commit that a plan comes from, as Sources record it.
type Commit struct {
	Hash   string // full
	Author string // name <email>
	// LastChange returns the commit that last changed an object's declaration; ok is false if the repository's history
	// does not show it. In that case, or if LastChange is nil, the Sources of created and changed objects name the
	// plan's own commit.
	LastChange func(source *object.Source) (hash, author string, ok bool)
}

// Apply writes the whole plan to tx. If an object that it writes has changed since the plan was computed, the
// transaction conflicts, and the caller must compute the plan again.
func Apply(tx *state.Txn, p Plan, commit Commit, now time.Time) {
	newVolumes := false
	for i := range p.Changes {
		change := &p.Changes[i]
		change.writeObject(tx, now)
		change.writeSource(tx, commit)
		_, isVolume := change.After.(*corev1.PersistentVolume)
		newVolumes = newVolumes || isVolume && change.Action == Create
	}
	if newVolumes {
		volumes.Reserve(tx)
	}
}

func (c *Change) writeObject(tx *state.Txn, now time.Time) {
	if c.newRun {
		replaceJob(tx, c.After)
		return
	}
	switch c.Action {
	case Create:
		created := object.Shallow(c.After)
		if pod, ok := created.(*corev1.Pod); ok {
			pod.Status.Phase = corev1.PodPending
		}
		tx.Create(created)
	case Update:
		tx.Update(c.After)
		c.offerResources(tx)
		c.acceptNames(tx)
	case Replace:
		replace(tx, c.Before.(*corev1.Pod), c.After.(*corev1.Pod), now)
	case Delete:
		if c.Before != nil {
			remove(tx, c.Before, now)
		}
	}
}

// replace marks a Pod to be replaced once its successor's images are on its node. A Pod that is on no node is deleted
// at once.
func replace(tx *state.Txn, before, after *corev1.Pod, now time.Time) {
	if !hasNode(tx, before) {
		remove(tx, before, now)
		return
	}
	marked := before.DeepCopy()
	images := strings.Join(object.PodImages(&after.Spec), ",")
	metav1.SetMetaDataAnnotation(&marked.ObjectMeta, object.ReplaceAnnotation, images)
	tx.Update(marked)
}

// remove deletes an object. A Pod that may be running is only marked as terminating: it disappears once its node has
// stopped it.
//
// PersistentVolumeClaims and PersistentVolumes in use are marked in the same way.
func remove(tx *state.Txn, obj object.Object, now time.Time) {
	switch o := obj.(type) {
	case *corev1.PersistentVolumeClaim:
		volumes.RemoveClaim(tx, o, now)
		return
	case *corev1.PersistentVolume:
		volumes.RemoveVolume(tx, o, now)
		return
	}
	pod, ok := obj.(*corev1.Pod)
	if !ok || !hasNode(tx, pod) {
		tx.Delete(obj)
		return
	}
	if pod.DeletionTimestamp == nil {
		tx.Update(object.Terminating(pod, now))
	}
}

// hasNode reports whether the Pod is bound to a node that exists, and so may be running.
func hasNode(r state.Reader, pod *corev1.Pod) bool {
	_, ok := state.Get[*corev1.Node](r, state.Key{Name: pod.Spec.NodeName})
	return ok
}

func (c *Change) writeSource(tx *state.Txn, commit Commit) {
	switch {
	case c.Undeclared:
		tx.Delete(c.OldSource)
	case c.Source == nil:
	case c.OldSource == nil:
		source := *c.Source
		source.Spec.Commit, source.Spec.Author = commit.lastChange(c.Source)
		tx.Create(&source)
	default:
		source := c.OldSource.DeepCopy()
		to := c.Source.Spec
		if bytes.Equal(source.Spec.Declared, to.Declared) {
			source.Move(to.Path, to.Line)
		} else {
			to.Commit, to.Author = commit.lastChange(c.Source)
			source.Change(to)
		}
		if run := c.Source.Run(); run != "" {
			source.SetJob(run, c.Source.Order())
		}
		tx.Update(source)
	}
}

// lastChange returns the commit that last changed an object or, if that is unknown, c itself.
func (c Commit) lastChange(source *object.Source) (hash, author string) {
	if c.LastChange != nil {
		if hash, author, ok := c.LastChange(source); ok {
			return hash, author
		}
	}
	return c.Hash, c.Author
}
