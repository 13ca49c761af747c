package declared

import (
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// ImageController returns the controller that remembers which images each Pod template has run. Later Pods of the
// template get the same ones, even if their tags have moved.
func ImageController() engine.Controller {
	return engine.Controller{
		Name: "image-digests",
		Triggers: []engine.Trigger{
			engine.Each(func(pod *corev1.Pod) (state.Key, bool) {
				return state.KeyOf(pod), !object.IsJobPod(pod) && len(object.PulledDigests(pod)) > 0
			}),
		},
		Reconcile: recordDigests,
	}
}

func recordDigests(tx *state.Txn, key state.Key, _ time.Time) (time.Duration, error) {
	pod, ok := state.Get[*corev1.Pod](tx, key)
	if !ok || !podcontrol.Active(pod) || tables.Level(tx) < object.SafeguardsLevel {
		return 0, nil
	}
	creator, top := tables.Owners(tx, pod)
	if top == nil || !slices.Contains(object.RollingKinds(), object.KindOf(top).Kind) {
		return 0, nil
	}
	source, pulled := tables.SourceOf(tx, top), object.PulledDigests(pod)
	template := tables.TemplateOf(tx, creator, pod)
	// A Pod that a rollback is replacing must not record its images, or a retry would run them again.
	isCurrent := object.ImagesKey(template) == object.ImagesKey(object.KindOf(top).Workload.Template(top))
	if source == nil || len(pulled) == 0 || !isCurrent {
		return 0, nil
	}
	updated := source.DeepCopy()
	digests := updated.RecordDigests(template, pulled)
	tx.Update(updated)
	if source.Spec.PinsImages && !maps.Equal(object.PinnedDigestsRecord.OrZero(pod), digests) {
		pinSiblings(tx, creator, pod, digests)
	}
	return 0, nil
}

// pinSiblings gives digests to the Pods of a template that were created before those were known.
func pinSiblings(tx *state.Txn, creator object.Object, pod *corev1.Pod, digests object.Digests) {
	for _, sibling := range slices.Collect(state.ListBy(tx, tables.PodsByOwner, string(creator.GetUID()))) {
		isPinned := maps.Equal(object.PinnedDigestsRecord.OrZero(sibling), digests)
		if podcontrol.RevisionOf(sibling) != podcontrol.RevisionOf(pod) || isPinned || runsOthers(sibling, digests) {
			continue
		}
		pinned := object.ShallowCopy(sibling)
		object.PinnedDigestsRecord.Set(pinned, digests)
		tx.Update(pinned)
	}
}

// runsOthers reports whether a Pod has got other images in the meantime. They may be newer, so a restart must not bring
// the recorded ones onto its volumes (P18).
func runsOthers(pod *corev1.Pod, digests object.Digests) bool {
	for container, digest := range object.PulledDigests(pod) {
		if recorded := digests[container]; recorded != "" && recorded != digest {
			return true
		}
	}
	return false
}
