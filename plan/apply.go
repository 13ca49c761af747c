package plan

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/releases"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/retention"
	"github.com/mainstay-cluster/mainstay/plan/kindrules"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Commit is the commit that a plan comes from, as Sources record it.
type Commit struct {
	Hash   string // full commit hash
	Author string // name <email>
	// LastChange returns the commit that last changed an object's declaration; ok is false if that commit is not found
	// in the repository's history. If ok is false or LastChange is nil, the Sources of created and changed objects name
	// the plan's own commit.
	LastChange func(source *object.Source) (hash, author string, ok bool)
}

// Apply writes the whole plan to tx. If one of the written objects has changed since the plan was computed, the
// transaction conflicts, and the caller must compute the plan again.
func Apply(tx *state.Txn, p Plan, commit Commit, now time.Time) {
	newVolumes := false
	retained := retentionCache{}
	if p.scope.Only == "" {
		releases.BeforeCommit(tx, cmp.Or[state.Reader](p.progress, tx))
	}
	passwords := p.leftPasswords(tx)
	p.stopInOrder(tx, now)
	p.stopRuns(tx, now)
	p.forgetEarlierRuns(tx)
	p.recordDockerNames(tx)
	for i := range p.Changes {
		change := &p.Changes[i]
		change.keepCopiesHidden(tx)
		change.write(tx, retained, now)
		change.writeSource(tx, commit)
		change.recordTemplateOrigin(tx, commit, now)
		_, isVolume := change.After.(*corev1.PersistentVolume)
		newVolumes = newVolumes || isVolume && change.Action == Create
	}
	recordPasswords(tx, passwords)
	if newVolumes {
		volumes.ReserveReported(tx)
	}
	for _, volume := range p.kept {
		volumes.Keep(tx, volume.Name)
	}
	p.startTransfers(tx, commit.Hash, now)
	p.withdrawRequiredBackups(tx)
	p.waiveUpdateBackups(tx)
}

// write writes the object of a change. The retained cache is shared by all changes of a plan.
func (c *Change) write(tx *state.Txn, retained retentionCache, now time.Time) {
	if c.isNewRun {
		replaceJob(tx, c.After)
		return
	}
	if isInventory(c.Kind) && c.After != nil {
		c.writeInventory(tx)
		return
	}
	if c.namesCluster() {
		renameCluster(tx, c.Before, c.After)
		return
	}
	switch c.Action {
	case Create:
		createObject(tx, c.After, now)
	case Update:
		tx.Update(c.updatedObject(tx, now))
		c.updateExtendedResources(tx)
		c.acceptNames(tx)
		c.relabelPods(tx)
		c.relabelClaims(tx)
	case Replace:
		replacePod(tx, c.outliving().(*corev1.Pod), c.After.(*corev1.Pod), now)
	case Delete:
		switch {
		case c.Before == nil:
		case retained.mustRetain(tx, c.Before):
			tx.Update(retention.Retain(c.outliving()))
		default:
			deleteObject(tx, c.outliving(), now)
		}
	}
}

// createObject writes a newly declared object. It overwrites a retained object of the same name, even if that object is
// immutable. That way, the object is never missing for the Pods that use it.
func createObject(tx *state.Txn, declared object.Object, now time.Time) {
	created := object.ShallowCopy(declared)
	if retained := retainedObject(tx, declared); retained != nil {
		created.SetResourceVersion(retained.GetResourceVersion())
		tx.Update(created)
		return
	}
	if pod, ok := created.(*corev1.Pod); ok {
		pod.Status.Phase = corev1.PodPending
	}
	if cron, ok := created.(*batchv1.CronJob); ok {
		created = kindrules.WithoutEarlierRuns(tx, cron, now)
	}
	tx.Create(created)
}

// updatedObject returns the object that an update writes. A CronJob with a new schedule records when the schedule took
// effect.
func (c *Change) updatedObject(r state.Reader, now time.Time) object.Object {
	switch after := c.After.(type) {
	case *corev1.Pod:
		return withImagesDeferred(c.Before.(*corev1.Pod), after)
	case *batchv1.CronJob:
		if !object.SameSchedule(c.Before.(*batchv1.CronJob), after) && tables.Level(r) >= object.RescheduledLevel {
			return object.Rescheduled(after, now)
		}
	}
	return c.After
}

// replacePod marks a Pod to be replaced once its successor's images are on its node. An unscheduled Pod is deleted
// immediately.
func replacePod(tx *state.Txn, before, after *corev1.Pod, now time.Time) {
	if !hasNode(tx, before) {
		deleteObject(tx, before, now)
		return
	}
	marked := before.DeepCopy()
	delete(marked.Annotations, podspec.NewImagesRecord.Key)
	markForReplacement(marked, after)
	tx.Update(marked)
}

// markForReplacement annotates a Pod so that its node pulls the successor's images. The Pod must not be shared.
func markForReplacement(pod, successor *corev1.Pod) {
	images := strings.Join(object.PodImages(&successor.Spec), ",")
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, object.ReplaceAnnotation, images)
}

// deleteObject deletes an object. A Pod that may be running is only marked as terminating: it is removed once the agent
// has stopped its containers.
//
// PersistentVolumeClaims and PersistentVolumes in use are marked in the same way.
func deleteObject(tx *state.Txn, obj object.Object, now time.Time) {
	switch o := obj.(type) {
	case *corev1.PersistentVolumeClaim:
		volumes.RemoveClaim(tx, o, now)
	case *corev1.PersistentVolume:
		volumes.RemoveVolume(tx, o, now)
	case *corev1.Pod:
		if !hasNode(tx, o) {
			tx.Delete(o)
		} else if o.DeletionTimestamp == nil {
			tx.Update(podstatus.MarkTerminating(o, now))
		}
	default:
		tx.Delete(o)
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
		source.Spec.PinsImages = c.pinsImages(tx)
		tx.Create(&source)
	default:
		source := c.OldSource.DeepCopy()
		spec := c.Source.Spec
		if bytes.Equal(source.Spec.Declared, spec.Declared) {
			source.Move(spec.Path, spec.Line)
			source.Spec.Keys = spec.Keys
		} else {
			spec.Commit, spec.Author = commit.lastChange(c.Source)
			spec.PinsImages = c.pinsImages(tx)
			source.Change(spec)
		}
		if run := c.Source.Run(); run != "" {
			source.SetJob(run, c.Source.Order())
		} else {
			source.SetOrder(c.Source.Order())
		}
		setEncrypted(source, c.Source.Annotations[encryptedAnnotation])
		source.SetProtection(protectionOf(c.Source))
		tx.Update(source)
	}
}

// pinsImages reports whether the Pods of the changed object get the images that their template has run before.
func (c *Change) pinsImages(r state.Reader) bool {
	return slices.Contains(object.RollingKinds(), c.Kind.Kind) && tables.Level(r) >= object.SafeguardsLevel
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
